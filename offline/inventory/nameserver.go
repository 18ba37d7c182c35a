package inventory

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/types"
)

// maxServers keeps a pod that scans the link-local range from filling the policies of all others.
const maxServers = 4

// NameServer has an Addr, or Entities, or else it is the pods that Query went to.
type NameServer struct {
	Name     string       // for people
	Addr     netip.Addr   // link-local, on the node or beyond it
	Entities []string     // of nodes
	Query    *history.Row // an example
}

// IsQuery reports whether a row may show a name server.
func IsQuery(r *history.Row) bool {
	client := r.From.Namespace()
	isDNS := r.Port == standin.DNSPort && (r.Protocol == types.ProtoUDP || r.Protocol == types.ProtoTCP)
	return isDNS && !r.Widened() && client != "" && client != standin.DNSNamespace
}

// IsUsualNameServer reports whether the rule for the pods kube-dns allows a query. It extends to a node's cache, but only
// while there are such pods. cluster may be nil.
func IsUsualNameServer(r *history.Row, cluster *Inventory) bool {
	if r.AsksDNSCache() {
		return !cluster.SelectsNoPod(r.Example.Service)
	}
	return r.To.Namespace() == standin.DNSNamespace && slices.Contains(r.To.Labels, "k8s:k8s-app=kube-dns")
}

// FindNameServers returns the servers of the connections that have passed. Those that the most workloads ask come first.
func FindNameServers(passed []*history.Row, cluster *Inventory) []NameServer {
	servers := map[string]NameServer{}
	clients := map[string]map[history.Workload]bool{}
	for _, r := range passed {
		s, isServer := serverOf(r)
		if !isServer || IsUsualNameServer(r, cluster) {
			continue
		}

		if clients[s.Name] == nil {
			clients[s.Name] = map[history.Workload]bool{}
		}
		clients[s.Name][r.Client()] = true
		if known, isKnown := servers[s.Name]; !isKnown || r.Example.ToAddr.Less(known.Query.Example.ToAddr) { // the same in any order
			servers[s.Name] = s
		}
	}

	sorted := slices.SortedFunc(maps.Values(servers), func(a, b NameServer) int {
		return cmp.Or(cmp.Compare(len(clients[b.Name]), len(clients[a.Name])), cmp.Compare(a.Name, b.Name))
	})
	return sorted[:min(len(sorted), maxServers)]
}

func serverOf(r *history.Row) (s NameServer, isServer bool) {
	if !IsQuery(r) || mesh.PeerOf(r.Example.ToPod) != "" {
		return s, false
	}

	s.Query = r
	viaSystem := r.ViaService && strings.HasPrefix(r.Example.Service, standin.DNSNamespace+"/")
	switch namespace := r.To.Namespace(); {
	case namespace == "" && learning.IsUnopened(r.Example.ToAddr):
		s.Addr = r.Example.ToAddr
		s.Name = s.Addr.String()
	case viaSystem && namespace == standin.DNSNamespace:
		s.Name = r.Server().String()
	case viaSystem && slices.ContainsFunc(history.NodeEntities, r.To.Is): // its pods have hostNetwork
		s.Entities = []string{labels.NameHost, labels.NameRemoteNode}
		s.Name = "the nodes"
	case r.To.Is(labels.NameHost):
		s.Entities = []string{labels.NameHost}
		s.Name = "the pod's own node"
	}
	return s, s.Name != ""
}
