package k8s

import (
	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/api"
)

// Check returns nil if an agent accepts a policy or CIDR group, given as the JSON of an API
// server. Otherwise the error has one line for each problem.
func Check(object []byte) error {
	d, err := FromJSON(object, "")
	if err != nil {
		return err
	}
	// The API server checks the other metadata, and a newer one may add fields to it.
	names := withField(&yaml.Node{Kind: yaml.MappingNode}, "name", textNode(d.Name, 0))
	if annotations := child(child(d.node, "metadata"), "annotations"); annotations != nil && d.Kind == egress.Kind {
		names = withField(names, "annotations", annotations)
	}
	d.node = withField(d.node, "metadata", withField(names, "namespace", textNode(d.Namespace, 0)))
	if d.Kind == api.KindCIDRGroup {
		_, err = d.CIDRGroup()
		return err
	}
	o, err := d.Policy()
	if err == nil {
		_, err = Translate(o, Options{})
	}
	return err
}
