package cmd

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/egress"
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
	if err := yaml.Unmarshal([]byte(text), &settings); err != nil {
		return agentSettings{}, err
	}

	const document = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: %q}, data: {weir.yaml: %q}}\n"
	settings.configMap = fmt.Sprintf(document, installed.Namespace, text)
	return settings, nil
}

// settingsWarning words a failure of agentSettings. That is worth a warning only if the cluster runs Weir.
func settingsWarning(o livecluster.Objects, err error) []string {
	if err == nil || kubeclient.IsNotInstalled(err) || !bytes.Contains(o.Text, []byte("app.kubernetes.io/name: weir\n")) {
		return nil
	}
	return []string{fmt.Sprintf("not read: the agents' settings (%v); verdicts on load balancers and DNS caches assume the defaults", err)}
}

// hasIdleGateways reports whether the cluster has egress gateway policies that nothing obeys.
// In chained mode, the other plugin may obey them.
func (s agentSettings) hasIdleGateways(o livecluster.Objects) bool {
	if !hasGatewayPolicies(o) && !slices.ContainsFunc(o.Unread, isUnreadGateway) {
		return false
	}
	return fmt.Sprint(s.EgressGateway) != "true" && fmt.Sprint(s.Chained) != "true"
}

func hasGatewayPolicies(o livecluster.Objects) bool {
	return bytes.Contains(o.Text, []byte("kind: "+egress.Kind))
}

func isUnreadGateway(u kubeclient.Unread) bool { return u.Kind == egress.Kind }
