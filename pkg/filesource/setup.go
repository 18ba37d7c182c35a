package filesource

import (
	"regexp"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/internal/service/standin"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// setup returns what the objects show of the nodes. A setting that they lack has its default.
func (s *Snapshot) setup(j joined, workloads []*template, charts []func() []string) standin.Setup {
	settings := agentSettingsIn(j)
	allows, err := strconv.ParseBool(settings.AllowServiceAddresses)

	return standin.Setup{
		Node:     standin.Node{DNSCache: s.dnsCache(workloads, charts), ReplacesKubeProxy: settings.KubeProxyReplacement == "full"},
		RunsWeir: s.runsWeir(charts),
		Disabled: (err == nil && !allows) || slices.ContainsFunc(workloads, isAgentWithoutStandIns),
	}
}

type agentSettings struct {
	AllowServiceAddresses string `yaml:"allow-service-addresses"`
	KubeProxyReplacement  string `yaml:"kube-proxy-replacement"`
	Chained               string `yaml:"chained"`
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

// tagWithoutStandIns matches the images of the releases before 0.6.0.
var tagWithoutStandIns = regexp.MustCompile(`:v?0\.[1-5]\.\d`)

func isAgentWithoutStandIns(w *template) bool {
	isOld := func(d daemon) bool { return d.Name == "agent" && tagWithoutStandIns.MatchString(d.Image) }
	return slices.ContainsFunc(w.daemons, isOld) && w.pod.Labels.Map()["app.kubernetes.io/name"] == "weir"
}

// daemon is a container in the network of its node.
type daemon struct {
	k8s.Partial
	Name  string   `json:"name"`
	Image string   `json:"image"`
	Args  []string `json:"args"`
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
