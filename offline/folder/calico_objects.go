package folder

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Calico's objects are read only with Options.Offline. They stay apart from the objects that an agent stores, and
// are translated when all files are known, because a policy needs its tier.

// calicoInfrastructure lists the kinds of Calico that are no policies.
var calicoInfrastructure = []string{"IPPool", "IPReservation", "IPAMConfiguration", "IPAMConfig", "IPAMBlock", "IPAMHandle", "BlockAffinity",
	"BGPConfiguration", "BGPPeer", "BGPFilter", "Node", "CalicoNodeStatus", "ClusterInformation", "KubeControllersConfiguration", "FelixConfiguration"}

// The reasons why an object is not judged.
const (
	forHosts     = "it is for hosts"
	alsoForHosts = "it is also for hosts"
	otherKind    = "its kind is not supported"
	isRefused    = "it is refused"
)

// calicoObject is a document of Calico's API groups.
type calicoObject struct {
	k8s.Object // without a Value if its kind is not judged, or if it is wrong
	document   k8s.Document
	labels     map[string]string
	content    string // its spec, and its labels if selectors see them
	err        error  // why it cannot be decoded
}

func (c *contents) addCalico(d k8s.Document, o Options) error {
	if slices.Contains(o.SkipKinds, d.Kind) {
		return c.skip(d, o)
	}
	if slices.Contains(calicoInfrastructure, d.Kind) {
		// These say what pods may send to their node, and whether nodes get host endpoints.
		guardsHosts := d.Kind == "FelixConfiguration" || d.Kind == "KubeControllersConfiguration"
		c.leaveOut(LeftOut{Document: d, Harmless: !guardsHosts})
		c.Skip(d, false)
		return nil
	}

	object := newCalicoObject(d)
	if spell.Near(d.Kind, calico.Kinds()) != "" {
		if decoded, err := d.Calico(); err != nil {
			object.err = err
		} else {
			object.Object = decoded
		}
	}

	c.calico = append(c.calico, object)
	if isUnsupported(object.err) {
		return nil // reported later, so that the other objects of the file count
	}
	return object.err
}

func newCalicoObject(d k8s.Document) calicoObject {
	object := calicoObject{Object: k8s.Object{Resource: d.CalicoResource()}, document: d}
	var loose struct {
		k8s.Partial
		Metadata struct {
			k8s.Partial
			Labels      map[string]string `json:"labels"`
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
		Spec any `json:"spec"`
	}
	if d.Decode(&loose) != nil {
		text, _ := d.Text() // it was parsed from YAML
		object.content = string(text)
		return object
	}

	if !strings.HasSuffix(d.Kind, "Policy") {
		object.labels, _ = calico.Labels(d.Group(), loose.Metadata.Labels, loose.Metadata.Annotations) // d.Calico reports it
	}
	content, _ := json.Marshal([]any{object.labels, loose.Spec}) // it was decoded from JSON
	object.content = string(content)
	return object
}

// isUnsupported reports whether an object is valid for Calico, and has only forms that Weir cannot judge.
func isUnsupported(err error) bool {
	isMistake := func(p source.Problem) bool { return p.Parts.Kind != diagnosis.Unsupported }
	return err != nil && !slices.ContainsFunc(objects.ProblemsOf(err, ""), isMistake)
}

// calicoReader adds Calico's objects to a snapshot.
type calicoReader struct {
	*Snapshot
	options  Options
	known    *calico.References
	hosts    []calicoObject
	problems []source.Problem
}

// addCalico returns the problems of Calico's objects. It adds to Refused those that stop no command, and to
// Unread the warnings about what is not judged.
func (s *Snapshot) addCalico(j joined, o Options) []source.Problem {
	r := calicoReader{Snapshot: s, options: o, known: &calico.References{Namespaces: map[string]map[string]string{}}}
	all := r.distinct(j)
	if len(all) == 0 {
		return nil
	}

	s.References.Calico = r.known
	r.known.Shared = map[string]string{}
	for name, n := range s.Namespaces {
		r.known.Namespaces[name] = n.Labels
	}

	for _, object := range all {
		r.addReference(object)
	}
	judged := len(s.Policies)
	for _, object := range all {
		if policy, ok := object.Value.(*calico.Policy); ok {
			r.addPolicy(object, &policy.Spec)
		}
	}

	r.warnOfUnjudged()
	r.known.OtherEngine = s.otherEngine(o.charts, agentSettingsIn(j))
	if r.known.OtherEngine != "" && len(s.Policies) > judged {
		r.warn(all[0].Resource, "Calico's policies are judged as Calico would enforce them, but the input has "+r.known.OtherEngine+", which ignores them")
	}
	return r.problems
}

// distinct returns each object once. A server has it in both API groups, and stores it with its tier before its name.
func (r *calicoReader) distinct(j joined) (all []calicoObject) {
	first := map[string]calicoObject{}
	for _, e := range j.entries {
		for _, object := range e.contents.calico {
			id := object.Resource
			if policy, ok := object.Value.(*calico.Policy); ok && object.document.Group() == calico.StoredGroup {
				id.Name = strings.TrimPrefix(id.Name, cmp.Or(policy.Spec.Tier, policytypes.DefaultOrder.Tier)+".")
			}

			original, isCopy := strings.CutPrefix(object.Name, "knp.default.")
			other, seen := first[id.ID()]
			switch {
			case isCopy && r.Policies[k8s.KindNetworkPolicy+"/"+id.Namespace+"/"+original] != nil: // Calico shows it as its own too
			case !seen:
				first[id.ID()] = object
				all = append(all, object)
			case !e.rest && (other.document.Group() == object.document.Group() || other.content != object.content):
				r.problems = append(r.problems, objects.Duplicate(object.ID(), objects.Place{File: object.File, Line: object.Line}, other.File))
				r.unjudged(object, "it is defined twice", calico.Alone)
			}
		}
	}
	return all
}

// addReference takes the objects that are not valid policies.
func (r *calicoReader) addReference(object calicoObject) {
	_, isPolicy := object.Value.(*calico.Policy)
	switch {
	case isPolicy:
	case object.err != nil:
		r.unjudged(object, isRefused, calico.ToPods)
		if isUnsupported(object.err) {
			r.refuse(object, object.err)
		}
	case object.Kind == calico.KindHostEndpoint:
		r.hosts = append(r.hosts, object)
		r.unjudged(object, forHosts, calico.Alone)
	case object.Value == nil:
		r.unjudged(object, otherKind, calico.Alone)
	case r.known.Add(object.Value):
		r.known.Shared[object.ID()] = object.content
	default:
		r.refuse(object, objects.Problem(object.document, "kind", fmt.Sprintf("is one of more than %d tiers; remove some", calico.MaxTiers)))
	}
}

func (r *calicoReader) addPolicy(object calicoObject, spec *calico.PolicySpec) {
	p, err := objects.Translate(object.Object, r.References, r.options.conversion())
	if err != nil {
		r.unjudged(object, isRefused, calico.ToPods)
		r.refuse(object, err)
		return
	}
	if len(p.Policies) == 0 {
		r.unjudged(object, forHosts, calico.ToHosts)
		return
	}

	r.Policies[object.ID()] = p.Policies
	r.Objects = append(r.Objects, object.Object)
	if r.governsHosts(object, spec) {
		r.unjudged(object, alsoForHosts, calico.ToHosts)
	}

	for _, m := range p.Missing {
		problem := objects.ProblemsOf(m, object.File)[0]
		problem.Warning = true
		if !r.options.assumesPresent(problem) {
			r.problems = append(r.problems, problem)
		}

		r.known.Unjudged = append(r.known.Unjudged, calico.UnjudgedRule(object.Resource, spec, m.Path, m.Parts.Cause))
	}
}

// governsHosts reports whether a policy for pods also has an effect on host endpoints.
func (r *calicoReader) governsHosts(object calicoObject, spec *calico.PolicySpec) bool {
	if object.Namespace != "" || spec.NamespaceSelector != "" || spec.ServiceAccountSelector != "" {
		return false
	}

	subject, _ := calico.Parse(spec.Selector, calico.OfEndpoints) // the translation has checked it
	return spec.ApplyOnForward || slices.ContainsFunc(r.hosts, func(host calicoObject) bool { return subject.Matches(host.labels) })
}

func (r *calicoReader) refuse(object calicoObject, err error) {
	problems := objects.ProblemsOf(err, object.File)
	r.problems = append(r.problems, problems...)
	if isUnsupported(err) {
		r.Refused = append(r.Refused, problems...)
	}
}

func (r *calicoReader) unjudged(object calicoObject, why string, reach calico.Reach) {
	r.known.Unjudged = append(r.known.Unjudged, calico.Unjudged{Resource: object.Resource, Why: why, Content: object.content, Reach: reach})
}

// warnOfUnjudged gives one warning for each reason. Refused objects and single rules have their own problems.
func (r *calicoReader) warnOfUnjudged() {
	for _, group := range [][2]string{
		{forHosts, "not judged: Calico's objects for hosts: "},
		{alsoForHosts, "judged for pods, but not for hosts: "},
		{otherKind, "not judged: kinds of Calico that are not supported: "},
	} {
		found := filter(r.known.Unjudged, func(u calico.Unjudged) bool { return u.Why == group[0] })
		var names []string
		for _, u := range found {
			names = append(names, u.String())
		}
		if len(found) > 0 {
			r.warn(found[0].Resource, group[1]+spell.FirstFew(names, 10))
		}
	}
}

func (r *calicoReader) warn(at policytypes.Resource, text string) {
	warning := source.Problem{File: at.File, Line: at.Line, Warning: true, Text: spell.Printable(text)}
	r.problems = append(r.problems, warning)
	r.Unread = append(r.Unread, warning)
}
