package history

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
)

// formerPod stands for an address that a node took for an outside one, although the record knows it as a pod's.
var formerPod = &End{Labels: []string{"reserved:" + UnknownPod}}

// WithPodsRecognised returns the rows with an unknown pod in place of each outside end that is really a pod. A node
// takes a pod for the outside while it does not know the pod's network: just after its start, and after the pod's node has left.
func WithPodsRecognised(rows []*Row) []*Row {
	addresses := map[netip.Addr]bool{}
	names := map[string]bool{}
	for _, r := range rows {
		if r.Example.FromPod != "" && r.From.Namespace() != "" {
			addresses[r.Example.FromAddr], names[r.Example.FromPod] = true, true
		}
		if r.Example.ToPod != "" && r.To.Namespace() != "" {
			addresses[r.Example.ToAddr], names[r.Example.ToPod] = true, true
		}
	}

	// A host with another name may really be outside, because some networks give pods and machines the same addresses.
	isPod := func(e *End) bool {
		if e.Prefix.IsSingleIP() {
			return addresses[e.Prefix.Addr()] && !e.Is(labels.NameKubeAPIServer)
		}
		return slices.ContainsFunc(e.Names, func(name string) bool { return names[podOfName(name)] })
	}

	recognised := slices.Clone(rows)
	for i, r := range rows {
		if isPod(r.From) {
			recognised[i] = new(*recognised[i])
			recognised[i].From = formerPod
		}
		// The agent remembers the networks of nodes that have left.
		isInPodNetwork := r.Review == ReviewUnknownPod && r.To.IsOutside()
		if isPod(r.To) || isInPodNetwork {
			recognised[i] = new(*recognised[i])
			recognised[i].To = formerPod
		}
	}
	return recognised
}

// podOfName returns NAMESPACE/POD for a name of the form POD.SERVICE.NAMESPACE.svc, and otherwise "".
func podOfName(name string) string {
	parts := strings.Split(name, ".")
	if len(parts) < 4 || parts[3] != "svc" {
		return ""
	}
	return parts[2] + "/" + parts[0]
}
