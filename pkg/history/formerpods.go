package history

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/workload"
)

// formerPod stands for an address that a node took for an outside one, although the record knows it as a pod's.
var formerPod = &End{Labels: []string{"reserved:" + UnknownPod}}

// departedNode is the reserved label of an outside end whose address had just been a node's.
const departedNode = "departed-node"

// AsDepartedNode returns a copy of an outside end with a label by which WithPodsRecognised knows that nobody is there.
// Only the row can keep that across a restart, because no source has the node any more.
func (e *End) AsDepartedNode() *End {
	marked := *e
	marked.Labels = slices.Sorted(slices.Values(append(slices.Clip(e.Labels), "reserved:"+departedNode)))
	return &marked
}

// WithPodsRecognised returns the rows with an unknown pod in place of each outside end that is really a pod. A node
// takes a pod for the outside while it does not know the pod's network: just after its start, and after the pod's node has left.
// The address of that node itself is treated alike, and so is a cluster IP, which the last packets of a connection to a removed backend show.
func WithPodsRecognised(rows []*Row) []*Row {
	rows = WithPodsNamed(rows)
	addresses := map[netip.Addr]bool{}
	names := map[string]bool{}
	services := map[string]bool{}
	for _, r := range rows {
		if r.Example.FromPod != "" && r.From.Namespace() != "" {
			addresses[r.Example.FromAddr], names[r.Example.FromPod] = true, true
		}
		if r.Example.ToPod != "" && r.To.Namespace() != "" {
			addresses[r.Example.ToAddr], names[r.Example.ToPod] = true, true
		}
		if r.Example.Service != "" && r.To.Namespace() != "" {
			services[r.Example.Service] = true
		}
	}

	leadsToPod := func(text string) bool {
		name := workload.ParseServiceName(text)
		if name.Pod == "" {
			return services[name.Key()] && !name.IsShort && !name.HasOtherDomain
		}
		return names[name.Namespace+"/"+name.Pod] && !name.IsShort
	}

	// A host with another name may really be outside, because some networks give pods and machines the same addresses.
	isPod := func(e *End) bool {
		if e.Prefix.IsSingleIP() {
			return addresses[e.Prefix.Addr()] && !e.Is(labels.NameKubeAPIServer)
		}
		return slices.ContainsFunc(e.Names, leadsToPod)
	}

	recognised := slices.Clone(rows)
	for i, r := range rows {
		if isPod(r.From) {
			recognised[i] = new(*recognised[i])
			recognised[i].From = formerPod
		}
		// The agent remembers the networks of nodes that have left.
		isInPodNetwork := r.Review == ReviewUnknownPod && r.To.IsOutside()
		if isPod(r.To) || isInPodNetwork || r.To.Is(departedNode) {
			recognised[i] = new(*recognised[i])
			recognised[i].To = formerPod
		}
	}
	return recognised
}

// WithPodsNamed gives an end its pod and workload if another row has them for the same address and labels.
// A node can learn the labels of another node's pod before its name.
func WithPodsNamed(rows []*Row) []*Row {
	isNameless := func(e *End, pod string) bool { return pod == "" && e.Workload == "" && e.Namespace() != "" }
	lacksName := func(r *Row) bool { return isNameless(r.From, r.Example.FromPod) || isNameless(r.To, r.Example.ToPod) }
	if !slices.ContainsFunc(rows, lacksName) {
		return rows
	}

	type namedEnd struct {
		end *End
		pod string
	}
	known := map[netip.Addr]namedEnd{}
	for _, r := range rows {
		if r.Example.FromPod != "" {
			known[r.Example.FromAddr] = namedEnd{r.From, r.Example.FromPod}
		}
		if r.Example.ToPod != "" {
			known[r.Example.ToAddr] = namedEnd{r.To, r.Example.ToPod}
		}
	}

	name := func(e *End, pod string, addr netip.Addr) (*End, string) {
		if other, ok := known[addr]; ok && isNameless(e, pod) && slices.Equal(e.Labels, other.end.Labels) {
			return other.end, other.pod
		}
		return e, pod
	}

	named := slices.Clone(rows)
	for i, r := range rows {
		if lacksName(r) {
			row := *r
			row.From, row.Example.FromPod = name(r.From, r.Example.FromPod, r.Example.FromAddr)
			row.To, row.Example.ToPod = name(r.To, r.Example.ToPod, r.Example.ToAddr)
			named[i] = &row
		}
	}
	return named
}
