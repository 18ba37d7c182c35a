package k8s

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// orphanRenewals is how many renewals an orphan waits for. The operator may have written the first one before it saw the loss.
const orphanRenewals = 2

// slicedPod is a pod as one slice has it.
type slicedPod struct {
	objects.Object
	isCopy    bool // the operator has written it; otherwise it is an entry
	isDeleted bool // see v1alpha1.PodCopy
}

func (p *slicedPod) row() *workload.Pod { return p.Value.(*workload.Pod) }

// addresses returns those that no other pod can have meanwhile.
func (p *slicedPod) addresses() []netip.Addr {
	if !p.row().OwnsAddresses() {
		return nil
	}
	return p.row().IPs
}

// foreignPods turns the WeirEndpointSlices into the Pod objects of other nodes. It is for one goroutine.
//
// A pod is an orphan if it has lost its place in the slices, but may still run: its slice was deleted, or its node
// no longer describes it. It stays until another place has it, another pod has its address, or the operator has had time to copy it.
type foreignPods struct {
	node string

	slices   map[string]slicedPods   // by name
	byID     map[string][]*slicedPod // the oldest first
	orphans  map[*slicedPod]int      // the renewals that each still waits for
	orphanAt map[netip.Addr]*slicedPod

	changed func(id string) // the result of object may differ
}

type slicedPods struct {
	version string
	pods    []*slicedPod
}

func newForeignPods(node string, changed func(id string)) *foreignPods {
	return &foreignPods{
		node:     node,
		slices:   map[string]slicedPods{},
		byID:     map[string][]*slicedPod{},
		orphans:  map[*slicedPod]int{},
		orphanAt: map[netip.Addr]*slicedPod{},
		changed:  changed,
	}
}

// object returns the pod with an id, or nil. A copy counts before an entry, because it exists only while the entry is wrong.
func (f *foreignPods) object(id string) *objects.Object {
	var copied, entry *slicedPod
	for _, p := range f.byID[id] {
		if p.isCopy {
			copied = p
		} else {
			entry = p
		}
	}

	chosen := cmp.Or(copied, entry)
	if copied != nil && copied.isDeleted {
		if entry == nil || entry.row().UID == copied.row().UID {
			return nil
		}
		chosen = entry
	}
	if chosen == nil || chosen.row().Node == f.node {
		return nil
	}
	return &chosen.Object
}

// podsIn returns the pods of this cluster that a slice describes.
func (f *foreignPods) podsIn(s *v1alpha1.WeirEndpointSlice) (pods []*slicedPod) {
	add := func(row *workload.Pod, isCopy, isDeleted bool) {
		if row != nil {
			pods = append(pods, &slicedPod{objects.Object{ID: table.Pod + "/" + row.Key(), Value: row}, isCopy, isDeleted})
		}
	}

	switch node := s.Spec.Node; {
	case s.Spec.OfOperator():
		for _, c := range s.Spec.Pods {
			add(podOf(c), true, c.Deleted)
		}
	case node != f.node && mesh.PeerOf(node) == "":
		for _, e := range s.Spec.Endpoints {
			add(describedPod(node, e), false, false)
		}
	}
	return pods
}

// put takes a new version of a slice.
func (f *foreignPods) put(s *v1alpha1.WeirEndpointSlice) {
	before := f.slices[s.Name]
	if before.version == s.ResourceVersion {
		return
	}

	now := f.podsIn(s)
	var added []*slicedPod
	for i, p := range now {
		same := slices.IndexFunc(before.pods, func(old *slicedPod) bool { return old.ID == p.ID && reflect.DeepEqual(old, p) })
		if same < 0 {
			added = append(added, p)
		} else {
			now[i] = before.pods[same]
			before.pods = slices.Delete(before.pods, same, same+1)
		}
	}
	f.slices[s.Name] = slicedPods{s.ResourceVersion, now}

	for _, p := range before.pods {
		isUndescribed := func(e v1alpha1.Endpoint) bool { return e.UID == p.row().UID && e.Workload == "" }
		if s.Spec.PodsRemain || slices.ContainsFunc(s.Spec.Endpoints, isUndescribed) {
			f.orphan(p)
		} else {
			f.remove(p)
		}
	}
	for _, p := range added {
		f.add(p)
	}
}

// lose takes the deletion of a slice.
func (f *foreignPods) lose(name string) {
	for _, p := range f.slices[name].pods {
		f.orphan(p)
	}
	delete(f.slices, name)
}

// add adds a pod, and removes the orphans that it replaces.
func (f *foreignPods) add(p *slicedPod) {
	for _, a := range p.addresses() {
		if other := f.orphanAt[a]; other != nil && other.ID != p.ID {
			f.remove(other)
		}
	}
	for _, other := range slices.Clone(f.byID[p.ID]) {
		// An orphaned copy may still correct an entry that its node has written again.
		if f.orphans[other] > 0 && (p.isCopy || !other.isCopy || other.row().UID != p.row().UID) {
			f.remove(other)
		}
	}

	f.byID[p.ID] = append(f.byID[p.ID], p)
	f.changed(p.ID)
}

func (f *foreignPods) orphan(p *slicedPod) {
	f.orphans[p] = orphanRenewals
	for _, a := range p.addresses() {
		f.orphanAt[a] = p
	}
}

func (f *foreignPods) remove(p *slicedPod) {
	delete(f.orphans, p)
	for _, a := range p.addresses() {
		if f.orphanAt[a] == p {
			delete(f.orphanAt, a)
		}
	}

	f.byID[p.ID] = slices.DeleteFunc(f.byID[p.ID], func(other *slicedPod) bool { return other == p })
	if len(f.byID[p.ID]) == 0 {
		delete(f.byID, p.ID)
	}
	f.changed(p.ID)
}

// markOrphans returns a function that removes those of the present orphans that are still there.
func (f *foreignPods) markOrphans() (end func()) {
	marked := slices.Collect(maps.Keys(f.orphans))
	return func() {
		for _, p := range marked {
			if f.orphans[p] > 0 {
				f.remove(p)
			}
		}
	}
}

// ageOrphans takes a renewal.
func (f *foreignPods) ageOrphans() {
	for p := range f.orphans {
		f.orphans[p]--
		if f.orphans[p] == 0 {
			f.remove(p)
		}
	}
}

// describedPod returns the pod that an entry of a node describes, or nil.
func describedPod(node string, e v1alpha1.Endpoint) *workload.Pod {
	if e.Workload == "" {
		return nil
	}

	pod := podOf(v1alpha1.PodCopy{Pod: e.Pod, UID: e.UID, Description: e.Description, Node: node, Addresses: e.Addresses, Ports: e.Ports})
	if pod != nil {
		pod.Phase, pod.FromEntry = string(corev1.PodRunning), true
	}
	return pod
}

// podOf is the reverse of CopyOf. It leaves out the values that it cannot parse, and returns nil without a name.
func podOf(c v1alpha1.PodCopy) *workload.Pod {
	namespace, name, _ := strings.Cut(c.Pod, "/")
	if namespace == "" || name == "" {
		return nil
	}

	pod := withDescription(c.Description)
	pod.Namespace, pod.Name = intern(namespace), name
	pod.UID = c.UID
	pod.Node, pod.Phase = intern(c.Node), intern(c.Phase)
	pod.HostNetwork = c.HostNetwork

	for _, text := range c.Addresses {
		if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
			pod.IPs = append(pod.IPs, a.Unmap())
		}
	}
	for _, p := range c.Ports {
		if proto, err := types.ParseProto(p.Proto); err == nil {
			pod.NamedPorts = append(pod.NamedPorts, workload.NamedPort{Name: intern(p.Name), Proto: proto, Port: p.Port})
		}
	}
	for _, h := range c.HostPorts {
		if proto, err := types.ParseProto(h.Proto); err == nil {
			a, _ := netip.ParseAddr(h.Address) // else all addresses
			pod.HostPorts = append(pod.HostPorts, workload.HostPort{Addr: a, Proto: proto, Port: h.Port, Target: h.Target})
		}
	}
	return pod
}
