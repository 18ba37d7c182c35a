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
	"github.com/weirnet/weir/pkg/source"
)

// agentSettings are those that say how the objects of a cluster count.
type agentSettings struct {
	IngressPods []string `json:"ingress-pods"`

	// The chart's agent.settings may have these as texts.
	EgressGateway any `json:"enable-egress-gateway"`
	Chained       any `json:"chained"`

	configMap string // all settings, as a YAML document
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

	text := configMap.Data["weir.yaml"]
	const document = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: %q}, data: {weir.yaml: %q}}\n"
	settings.configMap = fmt.Sprintf(document, installed.Namespace, text)
	err = yaml.Unmarshal([]byte(text), &settings)
	return settings, err
}

// addAgentSettings adds the chart's ConfigMap to the objects of a cluster that runs Weir.
func (l *liveCluster) addAgentSettings(ctx context.Context, o *livecluster.Objects) (warnings []source.Problem) {
	if !bytes.Contains(o.Text, []byte("app.kubernetes.io/name: weir\n")) {
		return nil
	}

	settings, err := l.agentSettings(ctx)
	if err != nil && !kubeclient.IsNotInstalled(err) {
		text := fmt.Sprintf("not read: the agents' settings (%v); verdicts on load balancers and DNS caches assume the defaults", err)
		return []source.Problem{{File: o.Name, Warning: true, Text: text}}
	}
	o.Text = append(o.Text, settings.configMap...)
	return nil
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
