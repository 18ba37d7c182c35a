package cmd

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/cli/internal/livecluster"
	"github.com/weirnet/weir/internal/egress"
)

// agentSettings are those that say how the objects of a cluster count.
type agentSettings struct {
	IngressPods []string `json:"ingress-pods"`

	// The chart's agent.settings may have these as texts.
	EgressGateway any `json:"enable-egress-gateway"`
	Chained       any `json:"chained"`
}

// agentSettings reads the chart's ConfigMap.
func (l *liveCluster) agentSettings(ctx context.Context) (settings agentSettings, err error) {
	kube, installed, err := l.agents(ctx)
	if err != nil {
		return settings, err
	}

	var configMap struct {
		Data map[string]string `json:"data"`
	}
	if err := kube.Get(ctx, "/api/v1/namespaces/"+installed.Namespace+"/configmaps/weir", &configMap); err != nil {
		return settings, err
	}
	err = yaml.Unmarshal([]byte(configMap.Data["weir.yaml"]), &settings)
	return settings, err
}

// hasIdleGateways reports whether the cluster has egress gateway policies that nothing obeys.
// In chained mode, the other plugin may obey them.
func (l *liveCluster) hasIdleGateways(ctx context.Context, o livecluster.Objects) bool {
	if !hasGatewayPolicies(o) && !slices.ContainsFunc(o.Unread, isUnreadGateway) {
		return false
	}

	settings, err := l.agentSettings(ctx)
	return err == nil && fmt.Sprint(settings.EgressGateway) != "true" && fmt.Sprint(settings.Chained) != "true"
}

func hasGatewayPolicies(o livecluster.Objects) bool {
	return bytes.Contains(o.Text, []byte("kind: "+egress.Kind))
}

func isUnreadGateway(u kubeclient.Unread) bool { return u.Kind == egress.Kind }
