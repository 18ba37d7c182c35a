package folder

import (
	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/service/standin"
)

// setup returns what the objects show of the nodes.
func (s *Snapshot) setup(workloads []*template, charts []func() []string, settings agentSettings) standin.Setup {
	return standin.Setup{
		Node:     standin.Node{DNSCache: s.dnsCache(workloads, charts)},
		RunsWeir: s.runsWeir(charts),
		NoTunnel: settings.Chained == "true" || settings.Routing == "native",
	}
}

type agentSettings struct {
	Chained string `yaml:"chained"`
	Routing string `yaml:"routing"`
}

// agentSettingsIn reads the ConfigMap of Weir's chart. That of a file comes before that of a cluster.
func agentSettingsIn(j joined) (settings agentSettings) {
	for _, e := range j.entries {
		for _, l := range e.contents.leftOut {
			if l.Document.Kind != "ConfigMap" || l.Document.Name != "weir" {
				continue
			}

			var configMap struct {
				k8s.Partial
				Data map[string]string `json:"data"`
			}
			_ = l.Document.Decode(&configMap) // the API server would refuse it too
			if text, found := configMap.Data["weir.yaml"]; found {
				_ = yaml.Unmarshal([]byte(text), &settings) // no agent would start with it
				return settings
			}
		}
	}
	return settings
}

// daemon is a container in the network of its node.
type daemon struct {
	k8s.Partial
	Args []string `json:"args"`
}

func daemonsOf(d k8s.Document) []daemon {
	var daemonSet struct {
		k8s.Partial
		Spec struct {
			k8s.Partial
			Template struct {
				k8s.Partial
				Spec struct {
					k8s.Partial
					Containers []daemon `json:"containers"`
				} `json:"spec"`
			} `json:"template"`
		} `json:"spec"`
	}
	_ = d.Decode(&daemonSet) // the API server would refuse it too
	return daemonSet.Spec.Template.Spec.Containers
}
