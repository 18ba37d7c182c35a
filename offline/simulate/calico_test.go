package simulate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

func (d dice) calicoSelector() string {
	value := pick(d, "a", "b", "c")
	switch d.IntN(6) {
	case 0:
		return "!(" + d.calicoSelector() + ")"
	case 1:
		return d.calicoSelector() + pick(d, " || ", " && ") + d.calicoSelector()
	}
	return pick(d, "all()", "has(app)", "app == '"+value+"'", "app != '"+value+"'", "app starts with '"+value+"'", "projectcalico.org/namespace == 'x'")
}

func (d dice) calicoRule(dir types.Direction) string {
	is4 := d.oneIn(2)
	selector := fmt.Sprintf("selector: %q,", d.calicoSelector())
	own := pick(d, "", "", "", selector)
	other := pick(d, "", selector, selector+"namespaceSelector: all(),", "notSelector: projectcalico.org/namespace == 'y',",
		fmt.Sprintf("nets: ['%s'],", d.prefix(is4)), fmt.Sprintf("nets: ['%s'], notNets: ['%s'],", d.prefix(is4), d.prefix(is4)))
	if dir == types.Ingress {
		own, other = other, own
	}

	protocol := pick(d, "", "protocol: UDP,", "protocol: ICMP, icmp: {type: 8},", "protocol: TCP,", "protocol: TCP,")
	if strings.Contains(protocol, "TCP") {
		other += pick(d, "ports: [80]", "ports: ['79:82', web]", "notPorts: [80, '82:83']")
	}
	return fmt.Sprintf("{action: %s, %s source: {%s}, destination: {%s}}", pick(d, "Allow", "Allow", "Deny", "Pass", "Log"), protocol, own, other)
}

// calicoObject returns a set, or the tier or policy of a name.
func (d dice) calicoObject(name string) string {
	const head = "{apiVersion: projectcalico.org/v3, kind: %s, metadata: {name: %s, namespace: x, labels: {app: a}}, spec: {%s}}"
	switch name[0] {
	case 't':
		return fmt.Sprintf(head, "Tier", name, pick(d, "", "order: 5,", "order: 5000,", "order: 2e6,")+pick(d, "", "defaultAction: Pass"))
	case 's':
		return fmt.Sprintf(head, pick(d, "NetworkSet", "GlobalNetworkSet"), name, fmt.Sprintf("nets: ['%s']", d.prefix(d.oneIn(2))))
	}

	spec := fmt.Sprintf("tier: %s, %s selector: %q", pick(d, "default", "t1", "t2"), pick(d, "", "order: 1,", "order: 1000,", "order: 2000,"), d.calicoSelector())
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		var rules []string
		for range d.IntN(4) {
			rules = append(rules, d.calicoRule(dir))
		}
		spec += fmt.Sprintf(", %s: [%s]", dir, strings.Join(rules, ", "))
	}
	return fmt.Sprintf(head, pick(d, "NetworkPolicy", "GlobalNetworkPolicy"), name, spec)
}

// withCalico adds the policies among the objects to a world.
func withCalico(t *testing.T, w World, texts []string) (World, *Cluster) {
	docs, err := k8s.Split([]byte(strings.Join(texts, "\n---\n")), "calico.yaml")
	require.NoError(t, err)

	known := &calico.References{}
	w.Policies = slices.Clone(w.Policies)
	for _, d := range docs { // the policies come last
		o, err := d.Calico()
		require.NoError(t, err)
		known.Add(o.Value)
		if strings.HasSuffix(d.Kind, "Policy") {
			translated, err := k8s.Translate(o, k8s.Options{References: &k8s.References{Calico: known}})
			require.NoError(t, err)
			w.Policies = append(w.Policies, translated.Policies...)
		}
	}

	c, err := New(w, nil)
	require.NoError(t, err)
	return w, c
}

// The worlds also have the other kinds of rules, both families, nodes and named ports.
func TestMapStatesExplanationsAndDiffsAgreeWithTheOracleOnCalicosKinds(t *testing.T) {
	n, _ := histories()
	names := []string{"t1", "t2", "s1", "p1", "p2", "p3", "p4"}
	deciders := map[string]int{}
	for seed := range n / 2 {
		h := history{dice: newDice(seed)}
		w := h.world()
		var texts []string
		for _, name := range names {
			texts = append(texts, h.calicoObject(name))
		}

		var old, now *Cluster
		h.old, old = withCalico(t, w, texts)
		edited := h.IntN(len(names))
		texts[edited] = h.calicoObject(names[edited])
		h.now, now = withCalico(t, w, texts)

		judge := oracleOf(h.now)
		for range 40 {
			p := h.probe(w)
			from, to, want := now.End(p.Src), now.End(p.Dst), judge(p)
			egress, ingress, err := now.Decide(from, to, p.Proto, p.Port)
			require.NoError(t, err)
			require.Equal(t, Letter(want.Egress.Verdict, want.Ingress.Verdict), Letter(egress.Verdict, ingress.Verdict), "world %d, %+v", seed, p)

			q := now.Question(from, to)
			q.Proto, q.Port, q.Policies = p.Proto, p.Port, nil
			require.Equal(t, want.Allowed(), explain.Explain(now.Index, q).Verdict == types.Allow, "world %d, %+v", seed, p)
			if ingress.Rule.Order != nil {
				deciders[fmt.Sprint(ingress.Rule.Kind, ingress.Verdict)]++
			}
		}

		_, now = withCalico(t, w, texts) // explanations have changed its index
		h.differ = newDiffer(old, now, Query{})
		d, err := h.run()
		require.NoError(t, err)
		require.NoError(t, h.check(d, 300), "history %d", seed)
	}

	// An allow, a deny, the end of a tier, the local node, and what follows the last tier.
	require.Len(t, deciders, 5, deciders)
}
