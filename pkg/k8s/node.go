package k8s

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	announceEvery = 2 * time.Second  // at most
	recheckEvery  = 30 * time.Second // whether the WeirNode is still as it was written; four times this without a pool

	codeUnannounced = "kubernetes-unannounced"
	codeUngranted   = "kubernetes-ungranted"
)

var errTaken = errors.New("delete the pods of this node that have addresses in it")

// putNode makes a change to the spec of a WeirNode, which it creates if it is missing.
func (c *Client) putNode(ctx context.Context, name string, change func(*v1alpha1.NodeSpec)) (n v1alpha1.WeirNode, err error) {
	nodes := c.Own().Nodes
	n, err = nodes.Get(ctx, name)
	was, missing := n.Spec, NotFound(err)
	if change(&n.Spec); !missing && (err != nil || reflect.DeepEqual(n.Spec, was)) {
		return n, err
	}
	if _, err := c.checkSchema(ctx, "weirnodes"); err != nil {
		return n, err
	}
	if missing {
		n.Name = name
		return nodes.Create(ctx, n)
	}
	return nodes.Update(ctx, n)
}

// nodeWriter writes the spec of one WeirNode. It updates its own last version, so it reads only if that fails.
type nodeWriter struct {
	client *Client
	name   string

	last       v1alpha1.WeirNode
	isWritable bool // last is known, and the CRD was new enough for a write
}

// write stores a spec. If that has not changed, it checks the stored one.
func (w *nodeWriter) write(ctx context.Context, spec v1alpha1.NodeSpec) (n v1alpha1.WeirNode, err error) {
	defer func() {
		w.last = n
		w.isWritable = w.isWritable && err == nil
	}()

	if w.isWritable && !reflect.DeepEqual(w.last.Spec, spec) {
		w.last.Spec = spec
		if n, err = w.client.Own().Nodes.Update(ctx, w.last); !Conflict(err) && !NotFound(err) {
			return n, err
		}
	}
	return w.client.putNode(ctx, w.name, func(s *v1alpha1.NodeSpec) {
		w.isWritable = w.isWritable || !reflect.DeepEqual(*s, spec) // putNode checks the CRD before it writes
		*s = spec
	})
}

// poolPrefixes asks for prefixes of a pool, and returns them if the operator has granted them.
func (c *Client) poolPrefixes(ctx context.Context, name, pool string, last []netip.Prefix) ([]netip.Prefix, error) {
	n, err := c.putNode(ctx, name, func(s *v1alpha1.NodeSpec) { s.Pool, s.PodCIDRs = pool, v1alpha1.Texts(last) })
	switch prefixes := v1alpha1.Prefixes(n.Status.PodCIDRs); {
	case err != nil:
		return nil, fmt.Errorf("the WeirNode %s cannot be written: %w", name, err)
	case len(prefixes) > 0:
		return prefixes, nil
	}
	if err := c.checkUntaken(ctx, name, last); err != nil {
		return nil, err
	}
	if n.Status.Problem != "" {
		return nil, fmt.Errorf("weir-operator says: %s", n.Status.Problem)
	}
	return nil, fmt.Errorf("the WeirNode %s has no status.podCIDRs yet; check that weir-operator runs with --own-kinds", name)
}

// checkUntaken returns errTaken if another node was granted a part of the prefixes.
func (c *Client) checkUntaken(ctx context.Context, name string, prefixes []netip.Prefix) error {
	if len(prefixes) == 0 {
		return nil
	}
	nodes, err := c.Own().Nodes.List(ctx)
	for _, n := range nodes {
		for _, p := range v1alpha1.Prefixes(n.Status.PodCIDRs) {
			if n.Name != name && slices.ContainsFunc(prefixes, p.Overlaps) {
				return fmt.Errorf("the pod prefix %s now belongs to the WeirNode %s; %w", p, n.Name, errTaken)
			}
		}
	}
	return err
}

// Announce keeps the WeirNode of this agent until ctx ends. enforced returns its spec.policies.
// It fails if the node has no grant, and another node gets its prefixes.
func (c *Client) Announce(ctx context.Context, name, pool string, prefixes []netip.Prefix, enforced func() map[string]string, warnings *health.Registry) error {
	writer := nodeWriter{client: c, name: name}
	var written map[string]string
	var at time.Time
	recheck := recheckEvery
	if pool == "" {
		recheck *= 4
	}
	for ; ctx.Err() == nil; wait.Sleep(ctx, announceEvery) {
		spec := v1alpha1.NodeSpec{Pool: pool, PodCIDRs: v1alpha1.Texts(prefixes), Policies: enforced()}
		if maps.Equal(spec.Policies, written) && time.Since(at) < recheck {
			continue
		}
		n, err := writer.write(ctx, spec)
		if err == nil && pool != "" && len(n.Status.PodCIDRs) == 0 {
			if err := c.checkUntaken(ctx, name, prefixes); errors.Is(err, errTaken) {
				return err
			}
		}
		if err == nil {
			written, at = spec.Policies, time.Now()
			warnings.Clear(codeUnannounced, "")
			if n.Status.Problem == "" || pool == "" {
				warnings.Clear(codeUngranted, "")
			} else {
				warnings.Set(health.Warning{Code: codeUngranted, Next: "kubectl get weirpool " + pool,
					Text: "this node uses its former pod prefixes without a grant; weir-operator says: " + n.Status.Problem})
			}
		} else if !Conflict(err) && ctx.Err() == nil {
			warnings.Set(health.Warning{Code: codeUnannounced, Next: "kubectl get weirnode " + name,
				Text: fmt.Sprintf("the WeirNode %s cannot be written, so the condition Enforced of policies may be wrong: %v", name, err)})
		}
	}
	return nil
}

// weirNodes is the kind from which a Mirror takes the pod prefixes of Nodes, if they come from pools.
var weirNodes = kind{"WeirNode", v1alpha1.Group, "weirnodes", []string{v1alpha1.Version}, typed(func(n *pooledNode) fields {
	return fields{"spec": n.Spec, "status": n.Status}
})}

type pooledNode struct {
	Spec struct {
		Pool     string
		PodCIDRs []string
	}
	Status struct{ PodCIDRs []string }
}

// grant is what the text of a WeirNode says of its pool.
type grant struct {
	text          string
	hasPool       bool
	granted, used []netip.Prefix
}

func parseGrant(text string) grant {
	var n pooledNode
	if json.Unmarshal([]byte(text), &n) != nil {
		return grant{text: text}
	}
	return grant{text: text, hasPool: n.Spec.Pool != "", granted: v1alpha1.Prefixes(n.Status.PodCIDRs), used: v1alpha1.Prefixes(n.Spec.PodCIDRs)}
}

// mergedNode is the text of a Node before and after it has got its granted prefixes.
type mergedNode struct {
	text, merged string
	granted      []netip.Prefix
}

// usePoolPrefixes replaces the spec of each Node whose WeirNode names a pool. A Node keeps its
// prefixes while its WeirNode is lost or waits, as after a restored backup, unless another gets them.
// Until its first grant it keeps its own spec.podCIDRs in the same way, unless its agent uses others.
func (m *Mirror) usePoolPrefixes(nodes map[string]string) {
	granted, uses := map[string][]netip.Prefix{}, map[string][]netip.Prefix{}
	var all []netip.Prefix
	pooled := m.kind(weirNodes.name).objects
	maps.DeleteFunc(m.parsedGrants, func(name string, g grant) bool { return pooled[name] != g.text })
	maps.DeleteFunc(m.mergedNodes, func(name string, _ mergedNode) bool { return nodes[name] == "" })
	for name, text := range pooled {
		g, isParsed := m.parsedGrants[name]
		if !isParsed {
			g = parseGrant(text)
			m.parsedGrants[name] = g
		}
		if !g.hasPool {
			delete(m.granted, name)
			continue
		}
		granted[name], uses[name] = g.granted, g.used
		all = append(all, granted[name]...)
	}
	for name, former := range m.granted {
		if len(granted[name]) == 0 && nodes[name] != "" {
			granted[name] = slices.DeleteFunc(slices.Clone(former), func(p netip.Prefix) bool { return slices.ContainsFunc(all, p.Overlaps) })
		}
	}
	m.granted, m.pooled = granted, uses
	for name := range granted {
		if text, exists := nodes[name]; exists {
			nodes[name] = m.withPoolPrefixes(name, text)
		}
	}
}

// withPoolPrefixes returns the text of a Node under the grants that usePoolPrefixes has found.
func (m *Mirror) withPoolPrefixes(name, text string) string {
	prefixes := m.granted[name]
	if len(prefixes) == 0 { // then the result depends on the other nodes
		return m.mergePoolPrefixes(name, text)
	}

	n := m.mergedNodes[name]
	if n.text != text || !slices.Equal(n.granted, prefixes) {
		n = mergedNode{text, m.mergePoolPrefixes(name, text), prefixes}
		m.mergedNodes[name] = n
	}
	return n.merged
}

func (m *Mirror) mergePoolPrefixes(name, text string) string {
	var object map[string]json.RawMessage
	prefixes, known := m.granted[name]
	if !known || json.Unmarshal([]byte(text), &object) != nil {
		return text
	}
	var own corev1.NodeSpec
	_ = json.Unmarshal(object["spec"], &own) // trim wrote it
	if used, pooled := m.pooled[name]; pooled && len(prefixes) == 0 {
		var taken []netip.Prefix
		for other := range m.pooled {
			taken = append(taken, m.granted[other]...)
		}
		prefixes = slices.DeleteFunc(v1alpha1.Prefixes(own.PodCIDRs), func(p netip.Prefix) bool {
			return slices.ContainsFunc(taken, p.Overlaps) || len(used) > 0 && !slices.Contains(used, p)
		})
	}
	object["spec"], _ = json.Marshal(corev1.NodeSpec{PodCIDRs: v1alpha1.Texts(prefixes), Taints: own.Taints}) // all these values can be encoded
	merged, _ := json.Marshal(object)
	return string(merged)
}
