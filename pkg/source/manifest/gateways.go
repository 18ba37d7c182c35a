package manifest

import (
	"encoding/json"
	"slices"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
)

const gatewayOff = "has no effect, because the egress gateway is off, so its pods leave with their usual address; start the agent with --enable-egress-gateway"

func isGateway(d k8s.Document) bool { return d.Kind == egress.Kind && d.IsPolicy() }

func (o Options) readsGateways() bool {
	return (o.EgressGateway || o.Offline) && !slices.Contains(o.SkipKinds, egress.Kind)
}

// skipGateway warns of an egress policy, unless the user has asked to skip the kind.
func (c *contents) skipGateway(d k8s.Document, o Options) {
	c.leaveOut(LeftOut{Document: d}, o)
	c.skipped.add(Skipped{Kind: d.Kind, APIVersion: d.APIVersion, Count: 1, First: Place{d.File, d.Line}, Unknown: !o.Offline})
}

// addClosedGateway lets an agent take the closed form of a refused egress policy, and reports whether
// there is one. Otherwise its pods would leave with the wrong address. If a good version is in
// force, breaksServices keeps that.
func (c *contents) addClosedGateway(d k8s.Document, o Options, mistake error) bool {
	if !isGateway(d) || o.Offline {
		return false
	}

	var loose struct {
		k8s.Partial
		Spec any `json:"spec"`
	}
	if d.Decode(&loose) != nil {
		return false
	}
	text, err := json.Marshal(map[string]any{"apiVersion": d.APIVersion, "kind": d.Kind, "metadata": map[string]string{"name": d.Name}, "spec": loose.Spec})
	if err != nil {
		return false
	}

	form, object := k8s.FailClosed(text, d.File)
	if form == nil {
		return false
	}
	closed, err := objects.Translate(object, nil, o.conversion())
	if err != nil || c.note(d, object.ID()) != nil {
		return false
	}

	c.policies[object.ID()] = closed
	warning, _ := objects.Tolerate(d, mistake)
	warning.Parts = warning.Parts.Or(warning.Text)
	warning.Parts.LastResort = "without an earlier good version, " + form.String()
	warning.Text = warning.Parts.String()
	c.tolerated[object.ID()] = *warning
	return true
}
