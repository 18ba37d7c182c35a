package folder

import (
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
)

// addClosed adds what the agents enforce for a refused policy or CIDR group of a cluster, and says
// so in its problem. It adds nothing if that depends on the versions which the nodes have seen.
func (c *contents) addClosed(d k8s.Document, o Options, problem *source.Problem) {
	if !d.IsPolicy() && d.Kind != api.KindCIDRGroup {
		return
	}
	text, err := d.Text()
	if err == nil {
		text, err = yaml.YAMLToJSON(text)
	}
	if err != nil {
		return
	}

	object, form := objects.DecodeClosed(text, d.File, o.conversion())
	if form == nil || form.LacksHost || c.Note(d, object.ID) != nil {
		return
	}
	if policy, isPolicy := object.Value.(*objects.Policy); isPolicy {
		c.Policies[object.ID] = policy
	} else {
		c.Groups = append(c.Groups, form.Group)
	}

	problem.Parts = problem.Parts.Or(problem.Text)
	problem.Parts.LastResort = "in the cluster, " + form.String()
	problem.Text = problem.Parts.String()
}
