package wire

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/history"
)

// These bound a response, which a port scan would otherwise make as long as the history.
const (
	maxEdges  = 20_000
	freeEdges = 500 // the first ones, to which pairEdges does not apply
	pairEdges = 8   // of one pair of workloads
)

// Map holds edges by the namespaces and names of their ends and by their port.
type Map map[[5]string]*flowv1.Edge

// AddFlow counts a verdict, a drop by policy or a request, and ignores other flows.
func (m Map) AddFlow(f *flow.Flow) {
	// A policy also drops the connections with an end that it cannot identify.
	unidentified := (f.Reason == drop.IdentityUnknown || f.Reason == drop.PrefixClosed) && !f.Flags.Has(flow.Reply)
	if !f.OfConnection() && !unidentified || f.Type == flow.Ended {
		return
	}
	e := &flowv1.Edge{Source: group(f.Source.End, f.Time), Destination: group(f.Destination.End, f.Time), Port: f.Protocol.String(), Flow: f.UUID(), Time: timestamppb.New(f.Time)}
	if f.Protocol.HasPorts() {
		e.Port = strconv.Itoa(int(f.Destination.Port)) + "/" + e.Port
	}
	switch f.Outcome() {
	case "dropped":
		e.Denied = 1
	case "audit":
		e.Audited = 1
	default:
		e.Allowed = 1
	}
	m.Add(e)
}

func group(e *flow.End, seen time.Time) *flowv1.Workload {
	if strings.HasPrefix(e.Workload, "Job/") {
		e = new(*e) // other flows share it
		e.Workload = history.Owner(e.Workload, seen)
	}
	if e.Identity.IsUnknownPod() { // it has no labels, but a pod that was just deleted still has its name
		namespace, pod, isNamed := strings.Cut(e.Pod, "/")
		if !isNamed {
			return &flowv1.Workload{Name: e.Identity.String()}
		}
		return &flowv1.Workload{Namespace: Printable(namespace), Name: Printable(path.Base(cmp.Or(e.Workload, pod)))}
	}
	namespace := Printable(e.Namespace())
	return &flowv1.Workload{Namespace: namespace, Name: strings.Replace(Printable(e.Group()), namespace+"/", "", 1)}
}

// Add adds the counts of an edge. The map may keep and change it.
func (m Map) Add(e *flowv1.Edge) {
	key := [5]string{e.Source.GetNamespace(), e.Source.GetName(), e.Destination.GetNamespace(), e.Destination.GetName(), e.Port}
	sum := m[key]
	if sum == nil {
		m[key] = e
		return
	}
	if cmp.Or(severity(e)-severity(sum), e.Time.AsTime().Compare(sum.Time.AsTime())) >= 0 {
		sum.Flow, sum.Time = e.Flow, e.Time
	}
	sum.Allowed, sum.Denied, sum.Audited = sum.Allowed+e.Allowed, sum.Denied+e.Denied, sum.Audited+e.Audited
}

func severity(e *flowv1.Edge) int {
	switch {
	case e.Denied > 0:
		return 2
	case e.Audited > 0:
		return 1
	}
	return 0
}

// Fill sets the edges of a response, and adds the flows of those without room to OmittedFlows.
func (m Map) Fill(r *flowv1.GetMapResponse) {
	flows := func(e *flowv1.Edge) uint64 { return e.Allowed + e.Denied + e.Audited }
	edges := slices.SortedFunc(maps.Values(m), func(a, b *flowv1.Edge) int {
		return cmp.Or(severity(b)-severity(a), cmp.Compare(flows(b), flows(a)), cmp.Compare(a.Flow, b.Flow))
	})
	r.Edges = nil
	ports := map[[4]string]int{}
	for _, e := range edges {
		pair := [4]string{e.Source.GetNamespace(), e.Source.GetName(), e.Destination.GetNamespace(), e.Destination.GetName()}
		ports[pair]++
		if n := len(r.Edges); n < freeEdges || n < maxEdges && ports[pair] <= pairEdges {
			r.Edges = append(r.Edges, e)
		} else {
			r.OmittedFlows += flows(e)
		}
	}
}
