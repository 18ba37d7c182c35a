package manifest

import (
	"encoding/json"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
)

// GatewayOff is the problem of an egress policy that is not read.
const GatewayOff = "has no effect, because the egress gateway is off, so its pods leave with their usual address; start the agent with --enable-egress-gateway"

// IsGateway reports whether an object is an egress policy.
func IsGateway(d k8s.Document) bool { return d.Kind == egress.Kind && d.IsPolicy() }

// addClosedGateway lets an agent take the closed form of a refused egress policy, and reports whether
// there is one. Otherwise its pods would leave with the wrong address. If a good version is in
// force, pkg/source/filesource keeps that.
func (c *Contents) addClosedGateway(d k8s.Document, o objects.Options, mistake error) bool {
	if !IsGateway(d) {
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
	closed, err := objects.Translate(object, nil, o)
	if err != nil || c.Note(d, object.ID()) != nil {
		return false
	}

	c.Policies[object.ID()] = closed
	warning, _ := objects.Tolerate(d, mistake)
	warning.Parts = warning.Parts.Or(warning.Text)
	warning.Parts.LastResort = "without an earlier good version, " + form.String()
	warning.Text = warning.Parts.String()
	c.Tolerated[object.ID()] = *warning
	return true
}
