package changes

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Reading is what the reader of objects has made of one environment.
type Reading struct {
	Policies   []*types.Policy
	Namespaces map[string]map[string]string // labels by name
	Pods       map[string]map[string]string // labels by namespace/name
	LeftOut    []folder.LeftOut

	FurtherNetworks map[string]source.Problem // by the namespace/name of the pod
	WholeMesh       bool                      // its peers are compared too
}

// LeftOut is the part of Unread that needs no folders. It accounts for the objects that the reader left out.
func LeftOut(old, now Side) Report {
	return Report{Gaps: checkLeftOut(old, now, newSelection(slices.Concat(old.Readings, now.Readings)))}
}

// leftOutCheck compares the objects that were left out of one environment.
type leftOutCheck struct {
	*selection
	old, now  Reading
	skipKinds []string
	gaps      []repo.Gap
}

// checkLeftOut names a change once, even if several environments have it.
func checkLeftOut(old, now Side, s *selection) (gaps []repo.Gap) {
	seen := map[repo.Gap]bool{}
	for i := range min(len(old.Readings), len(now.Readings)) {
		c := &leftOutCheck{selection: s, old: old.Readings[i], now: now.Readings[i], skipKinds: now.Options.SkipKinds}
		c.run()
		c.checkFurtherNetworks()

		for _, g := range c.gaps {
			if !seen[g] {
				seen[g] = true
				gaps = append(gaps, g)
			}
		}
	}
	return gaps
}

// unjudged is an object that was left out. Its zero value stands for one that a side lacks.
type unjudged struct {
	folder.LeftOut
	text string
}

// contentHash ends the names that the generators of kustomize give.
var contentHash = regexp.MustCompile(`-[245-9bcdfghkmt]{10}$`)

func byIdentity(all []folder.LeftOut) map[string]unjudged {
	out := map[string]unjudged{}
	for _, l := range all {
		text, _ := l.Document.Text() // it was parsed from YAML
		u := unjudged{l, string(text)}

		id := strings.Join([]string{l.Document.Group(), l.Document.Kind, u.namespace(), contentHash.ReplaceAllString(l.Document.Name, "")}, "/")
		for out[id].exists() {
			id += "+"
		}
		out[id] = u
	}
	return out
}

func (u unjudged) exists() bool { return u.Document.Kind != "" }
func (u unjudged) namespace() string {
	return cmp.Or(u.Document.Namespace, u.Document.DefaultNamespace)
}

// isRoute is about the Gateway API. A route can publish pods that admit the gateway already.
func (u unjudged) isRoute() bool {
	return u.Document.Group() == "gateway.networking.k8s.io" && strings.HasSuffix(u.Document.Kind, "Route")
}

// object has the whole text as one value if that needs the anchors of other items of a list.
func (u unjudged) object() *yamltext.Object {
	if docs, _ := yamltext.ParseObjects([]byte(u.text)); len(docs) == 1 {
		return docs[0]
	}

	o := &yamltext.Object{Node: &yaml.Node{}}
	if u.exists() {
		_ = o.Node.Encode(map[string]string{"apiVersion": u.Document.APIVersion, "kind": u.Document.Kind, "spec": u.text}) // texts are valid YAML
	}
	return o
}

func (c *leftOutCheck) run() {
	old, now := byIdentity(c.old.LeftOut), byIdentity(c.now.LeftOut)
	for _, id := range sortedUnion(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(now))) {
		if old[id].text != now[id].text {
			c.checkObject(old[id], now[id])
		} else if now[id].Refused && now[id].object().IsPolicy() {
			c.checkLabelsOfPolicy(now[id])
		}
	}
}

// checkFurtherNetworks names the pods that gain an interface without a policy, or another one.
func (c *leftOutCheck) checkFurtherNetworks() {
	if len(c.old.Policies)+len(c.now.Policies) == 0 {
		return
	}

	for _, pod := range slices.Sorted(maps.Keys(c.now.FurtherNetworks)) {
		asked := c.now.FurtherNetworks[pod]
		if asked.Text != c.old.FurtherNetworks[pod].Text {
			text := fmt.Sprintf("%s asks for %s (%s)", pod, uncoveredNetwork, asked.Text)
			c.gaps = append(c.gaps, repo.Gap{Cause: repo.NotJudged, File: asked.File, Line: asked.Line, Text: spell.Printable(text)})
		}
	}
}

func (c *leftOutCheck) report(cause repo.Cause, u unjudged, what string) {
	text := fmt.Sprintf("%s %s %s", u.Document.Kind, u.Document.Name, what)
	if cause == repo.Noted {
		text = notCompared + text
	}
	c.gaps = append(c.gaps, repo.Gap{Cause: cause, File: u.Document.File, Line: u.Document.Line, Text: spell.Printable(text)})
}

// checkObject lets a change pass in silence only if it is of a sort that cannot alter a verdict.
func (c *leftOutCheck) checkObject(old, now unjudged) {
	h := newObjectChange(old, now)
	if c.checkMeshObject(h, old, now) {
		return
	}
	if len(h.changed) == 0 && h.verb == hasChanged {
		return
	}

	d := h.Document
	if meshGroup.MatchString(d.Group()) {
		if meshRule.MatchString(d.Group() + "/" + d.Kind) {
			c.report(repo.Noted, h.unjudged, h.verb+", and the rules of a service mesh are not judged")
		}
		return
	}

	switch effect := c.effectOf(h); {
	case effect != "" && slices.Contains(c.skipKinds, d.Kind):
		c.report(repo.Noted, h.unjudged, h.verb+", but its kind is skipped")
	case effect != "" && old.Refused && !now.exists() && c.isPolicyNow(old):
		c.report(repo.Noted, h.unjudged, "could not be read before the change, so it counts as new")
	case effect != "" && h.Refused:
		c.report(repo.NotJudged, h.unjudged, effect)
	case effect != "":
		c.report(repo.NotJudged, h.unjudged, effect+"; to accept that, give --skip-kind "+d.Kind)
	case now.isRoute() && len(c.now.Policies) > 0:
		c.report(repo.Noted, now, h.verb+", and no verdict shows whose requests it forwards")
	case !h.Harmless && !h.Refused && len(h.Templates) == 0 && !slices.Contains(c.skipKinds, d.Kind):
		c.report(repo.Noted, h.unjudged, h.verb+", and its kind is not known")
	}
}

var (
	meshGroup = regexp.MustCompile(`(^|\.)(istio|linkerd)\.io$`)
	meshRule  = regexp.MustCompile(`^(security|policy)\.|/Sidecar$`)
)

// isPolicyNow reports whether the new side has read a policy of the same name.
func (c *leftOutCheck) isPolicyNow(u unjudged) bool {
	return slices.ContainsFunc(c.now.Policies, func(p *types.Policy) bool {
		return p.Resource.Name == u.Document.Name && slices.Contains([]string{"", cmp.Or(u.namespace(), "default")}, p.Resource.Namespace)
	})
}

// checkLabelsOfPolicy names a policy that neither side can read, if it mentions a label that changes on a known pod or namespace.
func (c *leftOutCheck) checkLabelsOfPolicy(u unjudged) {
	var words []string
	spec := u.object().Node
	for _, part := range []*yaml.Node{yamltext.Field(spec, "spec"), yamltext.Field(spec, "specs")} {
		yamltext.EachScalar(part, "", func(_ string, n *yaml.Node) { words = append(words, word.FindAllString(n.Value, -1)...) })
	}
	anyValue := slices.ContainsFunc(words, func(w string) bool { return w == "has" || strings.HasSuffix(w, "Exists") || w == "DoesNotExist" })
	mentions := func(key, value string) bool {
		return slices.Contains(words, key) && (anyValue || slices.Contains(words, value))
	}

	for _, sides := range [][2]map[string]map[string]string{{c.old.Pods, c.now.Pods}, {c.old.Namespaces, c.now.Namespaces}} {
		for _, name := range slices.Sorted(maps.Keys(sides[1])) {
			if key := changedLabel(sides[0][name], sides[1][name], mentions); key != "" {
				c.report(repo.NotJudged, u, fmt.Sprintf("is not read, and names the label %s, which changes for %s", key, name))
				return
			}
		}
	}
}

// changedLabel returns the key of a wanted label that only one set has, or "".
func changedLabel(old, now map[string]string, wanted func(key, value string) bool) string {
	if maps.Equal(old, now) {
		return ""
	}

	for _, key := range sortedUnion(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(now))) {
		was, had := old[key]
		is, has := now[key]
		if had && has && was == is {
			continue
		}
		if (had && wanted(key, was)) || (has && wanted(key, is)) {
			return key
		}
	}
	return ""
}
