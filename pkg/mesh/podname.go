package mesh

import (
	"cmp"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/labels"
)

// PeerOf returns the cluster of a peer's pod or node; "" for a local one.
func PeerOf(name string) string {
	_, peer, _ := strings.Cut(name, "@")
	return peer
}

// LocalName returns the name that a pod or node has in its own cluster.
func LocalName(name string) string {
	local, _, _ := strings.Cut(name, "@")
	return local
}

// PodGroup names a peer's pod together with its replicas: NAMESPACE/APPLICATION@CLUSTER. A pod without
// such a label keeps its name. podLabels are as labels.LabelArray.Strings returns them.
func PodGroup(pod string, podLabels []string) string {
	application := cmp.Or(value(podLabels, "app.kubernetes.io/name"), value(podLabels, "app"), value(podLabels, "k8s-app"))
	if application == "" {
		return pod
	}
	if part := value(podLabels, "app.kubernetes.io/component"); !strings.Contains(application, part) {
		application += "-" + part // the workloads of one chart have the same name
	}

	namespace, _, _ := strings.Cut(pod, "/")
	return namespace + "/" + application + "@" + PeerOf(pod)
}

func value(podLabels []string, key string) string {
	for _, l := range podLabels {
		rest, isKey := strings.CutPrefix(strings.TrimPrefix(l, labels.SourceK8s+":"), key)
		if text, hasValue := strings.CutPrefix(rest, "="); isKey && hasValue {
			return text
		}
	}
	return ""
}

// PodsOfEvent returns the pods at both ends. It adds @CLUSTER to a pod of another cluster than the one that was judged, if
// that lacks it: the agent did not know the pod's name any more, or the event has passed through Hubble's format.
func PodsOfEvent(e *gen.Event) (source, destination string) {
	switch e.Direction {
	case gen.DirectionIngress:
		return seenFrom(&e.Destination, &e.Source), e.Destination.Pod
	case gen.DirectionEgress:
		return e.Source.Pod, seenFrom(&e.Source, &e.Destination)
	}
	return e.Source.Pod, e.Destination.Pod
}

func seenFrom(judged, other *gen.EventPeer) string {
	own, theirs := value(judged.Labels, labels.KeyCluster), value(other.Labels, labels.KeyCluster)
	if own == "" || theirs == "" || own == theirs || PeerOf(other.Pod) != "" || PeerOf(judged.Pod) != "" {
		return other.Pod
	}
	return cmp.Or(other.Pod, value(other.Labels, labels.KeyPodNamespace)+"/(unnamed)") + "@" + theirs
}
