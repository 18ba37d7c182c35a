package kubeclient

import (
	"context"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/pkg/source/kinds"
)

const gatewayGroup = "gateway.networking.k8s.io"

// configurationKinds name calls that a record may lack.
var configurationKinds = []kinds.Kind{
	{Name: "ConfigMap", Resource: "configmaps", Versions: []string{"v1"}},
	{Name: "HTTPRoute", Group: gatewayGroup, Resource: "httproutes", Versions: []string{"v1", "v1beta1"}},
	{Name: "GRPCRoute", Group: gatewayGroup, Resource: "grpcroutes", Versions: []string{"v1", "v1alpha2"}},
	{Name: "ReferenceGrant", Group: gatewayGroup, Resource: "referencegrants", Versions: []string{"v1", "v1beta1"}},
	{Name: "ServiceMonitor", Group: "monitoring.coreos.com", Resource: "servicemonitors", Versions: []string{"v1"}},
	{Name: "PodMonitor", Group: "monitoring.coreos.com", Resource: "podmonitors", Versions: []string{"v1"}},
}

// Configuration is like Objects, for ConfigMaps, routes and monitors.
func (c *Client) Configuration(ctx context.Context) (text []byte, unread []Unread, err error) {
	return c.readKinds(ctx, configurationKinds)
}

func trimConfigMap(o object) {
	delete(o, "binaryData")
	maps.DeleteFunc(field(o, "data"), func(_ string, value any) bool {
		text, _ := value.(string)
		return len(text) > inventory.MaxFileBytes
	})
}

// hasTemplate reports whether an object is a pod whose configuration is read from its workload.
func hasTemplate(o object) bool {
	owners, _ := field(o, "metadata")["ownerReferences"].([]any)
	return o["kind"] == "Pod" && slices.ContainsFunc(owners, func(item any) bool {
		owner, _ := item.(object)
		ofDeployment := owner["kind"] == "ReplicaSet" && field(o, "metadata", "labels")["pod-template-hash"] != nil
		return ofDeployment || owner["kind"] == "StatefulSet" || owner["kind"] == "DaemonSet"
	})
}
