package migration

import (
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/service/lbconfig"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// Release is the use of a chart that is not rendered.
type Release struct {
	Chart  string
	File   string
	Values map[string]any
	Err    error // why some values are missing
}

// Input is a cluster that runs Cilium.
type Input struct {
	Documents    []k8s.Document
	Releases     []Release
	CiliumValues *Release // nil: they are among the releases, or cilium-config is among the documents
	Unread       []Unread
	Accept       []string // unknown names and unread places that do not change the verdict; a * at the end matches any rest
	IngressPods  string   // empty: those of Envoy Gateway
	// Sketch returns the pods and policies under a value of ingress-pods. It may be nil if the documents have no routes.
	Sketch func(ingressPods string) (simulate.Sketch, error)
}

// Unread is a part of the input that is missing.
type Unread struct {
	Place    string
	Problem  diagnosis.Parts
	Accepted bool // by the user, so it does not change the verdict
}

type checker struct {
	Input
	Report
	objects  []object
	settings map[string]string // by the dotted path of a Helm value, or by the key in cilium-config

	usesIngress, usesDSR bool
	bgpSecrets           []string
	hostPolicies         []k8s.Object
	policies             []validPolicy
	pools                []*lbconfig.Pool
	accepted             []string // unknown names
}

// Check says what a move to Weir would break.
func Check(in Input) Report {
	c := &checker{Input: in, settings: map[string]string{}}
	c.Values = map[string]any{}
	c.readObjects()
	c.readSettings()
	c.classifySettings()

	for _, o := range c.objects {
		c.checkKind(o)
		c.checkDormant(o)
		c.checkAnnotations(o.String(), o.fields)
	}
	for _, r := range c.Releases {
		c.checkAnnotations("the values in "+r.File, r.Values)
	}
	c.checkGateways()
	c.deriveValues()
	c.checkPublishedAPIServer()
	c.checkSpeakerPort()
	c.checkMeanings()

	if len(c.accepted) > 0 {
		c.Unseen = append(c.Unseen, "the meaning of the accepted names "+strings.Join(c.accepted, ", "))
	}
	for _, u := range c.Unread {
		c.addUnread(u)
	}
	c.Unseen = append(c.Unseen,
		"the nodes' kernels and the routers; see https://weirnet.github.io/weir/kubernetes/#requirements",
		"other valid policies that change their meaning; run weir policy lint, and see https://weirnet.github.io/weir/migrate/#policies-that-change-their-meaning")

	c.conclude()
	return c.Report
}

// addUnread replaces the reader's advice to exclude a file, because that file may deploy Cilium itself.
// An accepted one still counts as far as it was read.
func (c *checker) addUnread(u Unread) {
	text := u.Problem.String()
	excludable := u.Problem.Kind == diagnosis.Excludable
	if excludable {
		text = u.Problem.WithoutLastResort()
	}

	switch {
	case u.Accepted:
		c.Unseen = append(c.Unseen, text)
	case c.accepts(u.Place):
		c.Unseen = append(c.Unseen, u.Place+": "+text)
	case excludable:
		c.add(Unknown, u.Place, "%s; to go on with what was read, give --accept %s", text, u.Place)
	default:
		c.add(Unknown, u.Place, "%s", text)
	}
}
