package servicemark

import "strings"

const (
	// Label is on every such object. Its value is the object's purpose.
	Label = "weir.net/mesh-service"
	// Global is the purpose of a peer's backends for a Service with Cilium's annotations.
	Global = "global"
	// ClusterSet is the purpose of all objects for ServiceExports and ServiceImports.
	ClusterSet = "clusterset"

	// PreferredLabel is on the EndpointSlices whose ready backends take all new connections, by the affinity remote.
	PreferredLabel = "weir.net/preferred"

	// PeerLabel names the peer from which a slice was copied. The copies of this cluster's own exports lack it.
	PeerLabel = "weir.net/peer"
	// ImportLabel names the ServiceImport to which an object belongs, and so the exported Services.
	ImportLabel = "multicluster.kubernetes.io/service-name"

	// StandbyAnnotation lists, with commas, the addresses of a slice that are ready in their own cluster but wait here.
	// No condition can say that: each combination means "usable" to some reader, or "not ready" to all.
	StandbyAnnotation = "weir.net/standby"
	// DoubtsAnnotation says why backends of a slice may fail clients: a JSON object with their addresses by reason.
	DoubtsAnnotation = "weir.net/doubts"
	// WithheldAnnotation lists, with commas, the hostnames that a peer's backends do not get because another cluster had them.
	WithheldAnnotation = "weir.net/withheld-hostnames"
)

// Listed returns the items of an annotation with commas.
func Listed(annotations map[string]string, key string) map[string]bool {
	text := annotations[key]
	if text == "" {
		return nil
	}

	items := map[string]bool{}
	for item := range strings.SplitSeq(text, ",") {
		items[item] = true
	}
	return items
}
