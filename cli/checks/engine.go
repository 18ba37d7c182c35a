package checks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/otherengine"
)

// FindEngine returns the plugin that enforces NetworkPolicies beside Weir. It recognises the same ones as Survey.
// After an error, nothing is known.
func FindEngine(ctx context.Context, api Reader) (otherengine.Engine, error) {
	var server struct{ GitVersion string }
	if err := api.Get(ctx, "/version", &server); err != nil {
		return otherengine.Engine{}, fmt.Errorf("read the version of the cluster: %w", err)
	}

	// Of all platforms, only k3s has an engine without a DaemonSet. The others need no list of their nodes.
	c := &cluster{api: api, Report: Report{Kubernetes: server.GitVersion}}
	c.Platform = c.findPlatform()
	if c.Platform == k3s {
		c.nodes = list[corev1.Node](ctx, c, "/api/v1/nodes", "Nodes")
	}
	c.readDaemonSets(ctx)
	if len(c.Unread) > 0 {
		return otherengine.Engine{}, errors.New("cannot list " + strings.Join(c.Unread, "; "))
	}

	c.findNeighbours()
	engines := slices.DeleteFunc(c.Engines, func(name string) bool { return name == cilium }) // it reads the same kinds as Weir
	isThePlugin, unread := c.weirIsThePlugin(ctx)
	if isThePlugin || (len(engines) == 0 && len(c.Plugins) > 0) {
		return otherengine.Engine{IsAbsent: true}, nil
	}

	found := otherengine.Engine{Name: strings.Join(engines, " and ")}
	if unread != nil && found.Name != "" {
		found.Doubts = append(found.Doubts, fmt.Sprintf("not read: whether Weir is chained (%v); verdicts assume so, and include those of %s", unread, found.Name))
	}
	c.addTierKinds(ctx, &found)
	if c.awsIsStrict() {
		found.Doubts = append(found.Doubts, strictMode)
	}

	if c.runs(calico) {
		count, unread := c.countCalicoPolicies(ctx)
		found.HasCalicoPolicies = count > 0 || unread
	}
	if slices.Contains(engines, aws) {
		found.HasEKSPolicies = c.mayHave(ctx, eksPath+"/clusternetworkpolicies", eksPath+"/applicationnetworkpolicies")
	}
	return found, nil
}

func isWeir(d appsv1.DaemonSet) bool {
	return d.Spec.Template.Labels["app.kubernetes.io/name"] == "weir"
}

// weirIsThePlugin reports whether Weir is known to be installed without chaining. Its packets then bypass other engines.
func (c *cluster) weirIsThePlugin(ctx context.Context) (bool, error) {
	i := slices.IndexFunc(c.daemonSets, isWeir)
	if i < 0 {
		return false, nil
	}

	var config corev1.ConfigMap
	if err := c.api.Get(ctx, "/api/v1/namespaces/"+c.daemonSets[i].Namespace+"/configmaps/weir", &config); err != nil {
		return false, err
	}

	var settings struct{ Chained any } // the chart's agent.settings may have it as a text
	err := yaml.Unmarshal([]byte(config.Data["weir.yaml"]), &settings)
	return err == nil && fmt.Sprint(settings.Chained) != "true", err
}
