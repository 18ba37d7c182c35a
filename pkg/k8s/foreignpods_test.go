package k8s

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/workload"
)

// slicesOfOthers plays the slices for the node "own".
type slicesOfOthers struct {
	*foreignPods
	version int
	told    map[string]string // the names and labels of the pods that a sink would have, by id
}

func newSlicesOfOthers() *slicesOfOthers {
	s := &slicesOfOthers{told: map[string]string{}}
	s.foreignPods = newForeignPods("own", func(id string) {
		delete(s.told, id)
		if object := s.object(id); object != nil {
			pod := object.Value.(*workload.Pod)
			s.told[id] = pod.Name + " " + Describe(pod).Labels
		}
	})
	return s
}

func (s *slicesOfOthers) pods() []string { return slices.Sorted(maps.Values(s.told)) }

func (s *slicesOfOthers) write(name string, spec v1alpha1.SliceSpec) {
	s.version++
	s.put(&v1alpha1.WeirEndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: strconv.Itoa(s.version)}, Spec: spec})
}

func (s *slicesOfOthers) entries(node string, all ...v1alpha1.Endpoint) {
	s.write(node+"-0", v1alpha1.SliceSpec{Node: node, Endpoints: all})
}

func (s *slicesOfOthers) copies(all ...v1alpha1.PodCopy) {
	s.write("pods.0", v1alpha1.SliceSpec{Pods: all})
}

func describedEntry(name, address, labels string) v1alpha1.Endpoint {
	return v1alpha1.Endpoint{Pod: "t/" + name, UID: name, Addresses: []string{address}, Description: v1alpha1.Description{Workload: "-", Labels: labels}}
}

func copyOfEntry(name, address, labels string) v1alpha1.PodCopy {
	return CopyOf(describedPod("n1", describedEntry(name, address, labels)))
}

func TestACopyCountsBeforeAnEntry(t *testing.T) {
	s := newSlicesOfOthers()
	s.entries("n1", describedEntry("a", "10.0.0.1", "app=old"))
	s.copies(copyOfEntry("a", "10.0.0.1", "app=new"))
	require.Equal(t, []string{"a app=new"}, s.pods())

	s.lose("pods.0")
	s.lose("n1-0")
	s.entries("n1", describedEntry("a", "10.0.0.1", "app=old"))
	require.Equal(t, []string{"a app=new"}, s.pods(), "also after both were deleted")

	s.copies(v1alpha1.PodCopy{Pod: "t/a", UID: "a", Deleted: true})
	require.Empty(t, s.pods())
	successor := describedEntry("a", "10.0.0.2", "app=next")
	successor.UID = "next"
	s.entries("n2", successor)
	require.Equal(t, []string{"a app=next"}, s.pods())
}

func TestOnlyOtherNodesOfThisClusterAndTheOperatorDescribePods(t *testing.T) {
	s := newSlicesOfOthers()
	s.entries("own", describedEntry("a", "10.0.0.1", ""))
	s.entries("n1@east", describedEntry("b", "10.0.0.2", ""))
	s.entries("n1", v1alpha1.Endpoint{Pod: "t/c", Addresses: []string{"10.0.0.3"}}, describedEntry("", "10.0.0.4", ""))
	s.write("n2-0", v1alpha1.SliceSpec{Node: "n2", Pods: []v1alpha1.PodCopy{copyOfEntry("d", "10.0.0.5", "")}})
	s.copies(v1alpha1.PodCopy{Pod: "t/e", Node: "own"})
	require.Empty(t, s.pods())
}

func TestAPodThatMayStillRunOutlivesItsEntry(t *testing.T) {
	for name, lose := range map[string]func(*slicesOfOthers){
		"the slice is deleted":      func(s *slicesOfOthers) { s.lose("n1-0") },
		"the node leaves the store": func(s *slicesOfOthers) { s.write("n1-0", v1alpha1.SliceSpec{Node: "n1", PodsRemain: true}) },
		"the agent is rolled back":  func(s *slicesOfOthers) { s.entries("n1", v1alpha1.Endpoint{Pod: "t/a", UID: "a"}) },
	} {
		orphaned := func() *slicesOfOthers {
			s := newSlicesOfOthers()
			s.entries("n1", describedEntry("a", "10.0.0.1", "app=web"))
			lose(s)
			s.ageOrphans()
			require.Equal(t, []string{"a app=web"}, s.pods(), name)
			return s
		}

		s := orphaned()
		s.ageOrphans()
		require.Empty(t, s.pods(), name)

		s = orphaned()
		s.copies(copyOfEntry("b", "10.0.0.1", "app=other"))
		require.Equal(t, []string{"b app=other"}, s.pods(), "%s, and another pod gets its address", name)

		s = orphaned()
		s.entries("n1", describedEntry("a", "10.0.0.1", "app=web"))
		s.entries("n1")
		require.Empty(t, s.pods(), "%s, and the pod comes back and ends", name)
		require.Zero(t, len(s.byID)+len(s.orphans)+len(s.orphanAt), name)
	}
}

func TestACopyHasWhatOtherNodesNeedOfAPod(t *testing.T) {
	for _, pod := range []*workload.Pod{
		{Namespace: "t", Name: "bare"},
		{
			Namespace: "t", Name: "full", UID: "u", Node: "n1", Phase: "Running", HostNetwork: true, ServiceAccount: "sa", Workload: "Job/x",
			Labels:     workload.Labels{{Key: "a"}, {Key: "a.b/c", Value: "d"}},
			IPs:        []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")},
			NamedPorts: []workload.NamedPort{{Name: "dns", Proto: 17, Port: 53}},
			HostPorts:  []workload.HostPort{{Proto: 6, Port: 1, Target: 2}, {Addr: netip.IPv4Unspecified(), Proto: 6, Port: 3, Target: 4}},
		},
	} {
		require.Equal(t, pod, podOf(CopyOf(pod)))
	}
}
