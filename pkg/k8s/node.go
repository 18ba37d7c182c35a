package k8s

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

const (
	announceEvery = 2 * time.Second  // at most
	recheckEvery  = 30 * time.Second // whether the WeirNode is still as it was written

	codeUnannounced = "kubernetes-unannounced"
)

// putNode makes a change to the spec of a WeirNode, which it creates if it is missing.
func (c *Client) putNode(ctx context.Context, name string, change func(*v1alpha1.NodeSpec)) (n v1alpha1.WeirNode, err error) {
	if _, err := c.checkSchema(ctx, "weirnodes"); err != nil {
		return n, err
	}
	nodes := c.Own().Nodes
	n, err = nodes.Get(ctx, name)
	was := n.Spec
	switch change(&n.Spec); {
	case NotFound(err):
		n.Name = name
		return nodes.Create(ctx, n)
	case err != nil || reflect.DeepEqual(n.Spec, was):
		return n, err
	}
	return nodes.Update(ctx, n)
}

// poolPrefixes asks for prefixes of a pool, and returns them if the operator has granted them.
func (c *Client) poolPrefixes(ctx context.Context, name, pool string, last []netip.Prefix) ([]netip.Prefix, error) {
	n, err := c.putNode(ctx, name, func(s *v1alpha1.NodeSpec) { s.Pool, s.PodCIDRs = pool, v1alpha1.Texts(last) })
	switch prefixes := v1alpha1.Prefixes(n.Status.PodCIDRs); {
	case err != nil:
		return nil, fmt.Errorf("the WeirNode %s cannot be written: %w", name, err)
	case len(prefixes) > 0:
		return prefixes, nil
	case n.Status.Problem != "":
		return nil, fmt.Errorf("weir-operator says: %s", n.Status.Problem)
	}
	return nil, fmt.Errorf("the WeirNode %s has no status.podCIDRs yet; check that weir-operator runs with --own-kinds", name)
}

// Announce keeps the WeirNode of this agent until ctx ends. enforced returns its spec.policies.
func (c *Client) Announce(ctx context.Context, name, pool string, prefixes []netip.Prefix, enforced func() map[string]string, warnings *health.Registry) {
	var written map[string]string
	var at time.Time
	for ; ctx.Err() == nil; sleep(ctx, announceEvery) {
		spec := v1alpha1.NodeSpec{Pool: pool, PodCIDRs: v1alpha1.Texts(prefixes), Policies: enforced()}
		if maps.Equal(spec.Policies, written) && time.Since(at) < recheckEvery {
			continue
		}
		_, err := c.putNode(ctx, name, func(s *v1alpha1.NodeSpec) { *s = spec })
		if err == nil {
			written, at = spec.Policies, time.Now()
			warnings.Clear(codeUnannounced, "")
		} else if !Conflict(err) && ctx.Err() == nil {
			warnings.Set(health.Warning{Code: codeUnannounced, Next: "kubectl get weirnode " + name,
				Text: fmt.Sprintf("the WeirNode %s cannot be written, so the condition Enforced of policies may be wrong: %v", name, err)})
		}
	}
}

// weirNodes is the kind from which a Mirror takes the pod prefixes of Nodes, if they come from pools.
var weirNodes = kind{"WeirNode", v1alpha1.Group, "weirnodes", []string{v1alpha1.Version}, typed(func(n *pooledNode) fields {
	return fields{"spec": n.Spec, "status": n.Status}
})}

type pooledNode struct {
	Spec   struct{ Pool string }
	Status struct{ PodCIDRs []string }
}

// usePoolPrefixes replaces the spec of each Node whose WeirNode names a pool. A Node keeps its
// prefixes while its WeirNode is lost or waits, as after a restored backup, unless another gets them.
func (m *Mirror) usePoolPrefixes(nodes map[string]string) {
	granted := map[string][]netip.Prefix{}
	var all []netip.Prefix
	for name, text := range m.kind(weirNodes.name).objects {
		var n pooledNode
		if json.Unmarshal([]byte(text), &n) != nil || n.Spec.Pool == "" {
			delete(m.granted, name)
			continue
		}
		granted[name] = v1alpha1.Prefixes(n.Status.PodCIDRs)
		all = append(all, granted[name]...)
	}
	for name, former := range m.granted {
		if len(granted[name]) == 0 && nodes[name] != "" {
			granted[name] = slices.DeleteFunc(former, func(p netip.Prefix) bool { return slices.ContainsFunc(all, p.Overlaps) })
		}
	}
	m.granted = granted
	for name, prefixes := range granted {
		var object map[string]json.RawMessage
		if json.Unmarshal([]byte(nodes[name]), &object) == nil {
			object["spec"], _ = json.Marshal(corev1.NodeSpec{PodCIDRs: v1alpha1.Texts(prefixes)}) // all these values can be encoded
			merged, _ := json.Marshal(object)
			nodes[name] = string(merged)
		}
	}
}
