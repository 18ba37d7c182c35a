package node

import (
	"strings"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/workload"
)

// ObserveLabels sets a function that is called when a change of a Pod or of its Namespace gives a
// pod of another node other identity labels. The function must not call n.
func (n *Node) ObserveLabels(f func(pod *workload.Pod, from, to labels.LabelArray)) {
	n.telling.Lock()
	defer n.telling.Unlock()
	n.relabelled = f
}

// sayChangedPod is sayPod after a change of the objects. It calls the observer of labels.
func (n *Node) sayChangedPod(txn statedb.ReadTxn, p *workload.Pod) said {
	now := n.sayPod(txn, p)
	old := n.told[podResource+p.Key()]
	if old == nil || n.relabelled == nil || len(now.metadata.Labels) == 0 {
		return now
	}

	if !old.metadata.Labels.Equal(now.metadata.Labels) {
		n.relabelled(p, old.metadata.Labels, now.metadata.Labels)
	}
	return now
}

// share returns one copy for the equal sets of an update. A set takes more memory than the row of its pod.
func (n *Node) share(set labels.LabelArray) labels.LabelArray {
	key := set.Key()
	if known, ok := n.sets[key]; ok {
		return known
	}
	if n.sets == nil {
		n.sets = map[string]labels.LabelArray{}
	}
	n.sets[key] = set
	return set
}

// bookOf returns the receiver of a resource's metadata.
func (n *Node) bookOf(resource string) addressBook {
	if n.cfg.PodBook != nil && strings.HasPrefix(resource, podResource) {
		return n.cfg.PodBook
	}
	return n.cfg.Book
}
