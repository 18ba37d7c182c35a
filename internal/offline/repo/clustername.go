package repo

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/labels"
)

// name returns the cluster whose pods the policies select by its name; "" unless there is exactly one.
func (c *cluster) name() (found string) {
	for _, o := range c.objects {
		for _, spec := range append([]*yaml.Node{field(o.node, "spec")}, field(o.node, "specs").Content...) {
			for key, value := range stringMap(field(spec, "endpointSelector", "matchLabels")) {
				if !strings.HasSuffix(key, labels.KeyCluster) {
					continue
				}
				if found != "" && found != value {
					return ""
				}
				found = value
			}
		}
	}
	return found
}
