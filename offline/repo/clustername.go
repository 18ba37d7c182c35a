package repo

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/labels"
)

// name returns the cluster whose pods the policies select by its name; "" unless there is exactly one.
func (c *cluster) name() (found string) {
	for _, o := range c.objects {
		for _, spec := range append([]*yaml.Node{yamltext.Field(o.Node, "spec")}, yamltext.Field(o.Node, "specs").Content...) {
			for key, value := range stringMap(yamltext.Field(spec, "endpointSelector", "matchLabels")) {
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
