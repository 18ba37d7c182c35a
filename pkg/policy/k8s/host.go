package k8s

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
)

// nodeSubject selects the nodes of a host policy, and refuses the fields that nodes cannot have.
func (t *translator) nodeSubject(r *api.Rule, path string) labels.Selector {
	at := path + ".nodeSelector"
	if t.object.Namespace != "" {
		t.fail(at, "is possible only in a %s, because nodes have no namespace; change the kind", api.KindClusterwide)
	}
	if r.EndpointSelector != nil {
		t.fail(at, "cannot be combined with endpointSelector; write two members of specs")
	}
	withoutL7 := func(section string, index int, ports []api.PortRule) {
		if i := slices.IndexFunc(ports, hasServerNames); i >= 0 {
			t.fail(fmt.Sprintf("%s.%s[%d].toPorts[%d].serverNames", path, section, index, i), "is not supported for nodes; remove it, which allows all traffic on the port")
		}
		if i := slices.IndexFunc(ports, hasRequests); i >= 0 {
			t.fail(fmt.Sprintf("%s.%s[%d].toPorts[%d].rules", path, section, index, i), "HTTP and DNS rules are not supported for nodes; remove them, which allows all traffic on the port")
		}
	}
	for i, e := range r.Ingress {
		withoutL7("ingress", i, e.ToPorts)
	}
	for i, e := range r.Egress {
		withoutL7("egress", i, e.ToPorts)
		if len(e.ToFQDNs) > 0 {
			t.fail(fmt.Sprintf("%s.egress[%d].toFQDNs", path, i), "is not supported for nodes; list the addresses in toCIDR")
		}
	}
	host := labels.Requirement{Source: labels.SourceReserved, Key: labels.NameHost, Operator: labels.Exists}
	return labels.NewSelector(append(t.requirements(r.NodeSelector, at, nodeKey), host)...)
}

// nodeKey reads a key of a nodeSelector. The sources that cilium.io allows before it all mean a
// label of the Node object.
func nodeKey(key string) (string, string, string) {
	if source, name, ok := strings.Cut(key, ":"); ok && (source == labels.SourceNode || source == labels.SourceK8s || source == labels.SourceAny) {
		key = name
	}
	return labels.SourceNode, key, badKey(key)
}
