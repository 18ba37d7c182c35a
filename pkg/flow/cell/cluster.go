package cell

import (
	"context"
	"net/netip"
	"sync"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// cluster answers the parser's questions.
type cluster struct {
	rows      *tables.Tables
	addresses *ipcache.IPCache
	balancer  *service.Balancer
}

// Pod returns a Pod object, or nil.
func (c cluster) Pod(namespace, name string) *workload.Pod {
	pod, _, _ := c.rows.Pod(c.rows.DB.ReadTxn(), namespace, name)
	return pod
}

// At returns the identity of an address, and the pod of another node that has it.
func (c cluster) At(a netip.Addr) (identity.NumericIdentity, *workload.Pod) {
	e := c.addresses.Lookup(a)
	return e.Identity, node.PodOf(c.rows, e)
}

// Services returns the Services in the kernel.
func (c cluster) Services() []loadbalancer.Service {
	plan, _ := c.balancer.List()
	return plan
}

// ServiceAt returns the Service in the kernel that has a frontend or backend.
func (c cluster) ServiceAt(at workload.Frontend) string { return c.balancer.ServiceAt(at) }

// ExposedAt returns the Service of an exposed frontend.
func (c cluster) ExposedAt(at workload.Frontend) string {
	if !c.balancer.Exposes(at) {
		return ""
	}
	return c.balancer.ServiceAt(at)
}

// BackendsOf returns the backends of a frontend in the kernel.
func (c cluster) BackendsOf(at workload.Frontend) ([]netip.AddrPort, bool) {
	return c.balancer.BackendsOf(at)
}

// nodeLabels returns a function for the labels of this node. A filter calls it for each flow, so
// it reads the nodes only after a change.
func (c Config) nodeLabels(rows *tables.Tables) func() labels.LabelArray {
	var (
		mu      sync.Mutex
		known   labels.LabelArray
		changed <-chan struct{}
	)
	return func() labels.LabelArray {
		mu.Lock()
		defer mu.Unlock()
		select {
		case <-changed:
		default:
			if changed != nil {
				return known
			}
		}
		var found []labels.Label
		n, _, next, ok := rows.Nodes.GetWatch(rows.DB.ReadTxn(), tables.NodeByName.Query(c.Node))
		if ok {
			for key, value := range n.Labels {
				found = append(found, labels.New(labels.SourceK8s, key, value))
			}
		}
		known, changed = labels.NewLabelArray(found...), next
		return known
	}
}

type followed struct {
	cell.In
	Rows  *tables.Tables
	Names *parser.Parser
}

func (c Config) followPods(ctx context.Context, m followed) error {
	return m.Rows.FollowPods(ctx, func(pod *workload.Pod, deleted bool) {
		if pod.Node != c.Node {
			m.Names.PodChanged(pod, deleted)
		}
	})
}
