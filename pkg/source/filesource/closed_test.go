package filesource

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

func TestTheClosedFormIsInForceWhateverCameBefore(t *testing.T) {
	rules := func(list string) map[string]string { return policyJSON(`{"podSelector":{},"ingress":[` + list + `]}`) }
	const wrong = `{"form":[]}`
	m, dir := &fakeMirror{}, t.TempDir()
	s, repo, _ := startMirrored(t, m, dir)
	for i, step := range []struct {
		policies      map[string]string
		rules         int
		says, refused string
	}{
		{rules(wrong + ",{}"), 1, "left out: spec.ingress[0]", ""},
		{map[string]string{"x/deny": source.Held}, 1, "left out: spec.ingress[0]", ""},
		{rules(wrong), 0, "enforced in part", ""},
		{policyJSON(`{"podSelector":1}`), 0, "new pods that it may select are refused", "x/a x/b"},
		{rules("{},{}"), 2, "", ""},
		{rules(wrong), 0, "enforced in part", ""},
	} {
		m.policies = step.policies
		for range 2 {
			scan(t, s)
			require.Len(t, repo.policies["NetworkPolicy/x/deny"][0].Rules, step.rules, "step %d", i)
			require.Equal(t, step.refused, refusedPods(s), "step %d", i)
			if warnings := s.cfg.Warnings.List(); step.says == "" {
				require.Empty(t, warnings)
			} else {
				require.Len(t, warnings, 1)
				require.Contains(t, warnings[0].Text, step.says)
			}
			s, repo, _ = startMirrored(t, m, dir)
		}
	}
}

const usesGroup = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: c, namespace: x},
 spec: {endpointSelector: {}, egress: [{toCIDRSet: [{cidrGroupRef: g}]}], egressDeny: [{toCIDRSet: [{cidrGroupRef: g}]}]}}`

func groupWith(spec string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumCIDRGroup, metadata: {name: g}, spec: " + spec + "}"
}

// cidrsOf prints the CIDRs of each rule.
func cidrsOf(policies []*policytypes.Policy) (out []string) {
	for _, r := range policies[0].Rules {
		var prefixes []netip.Prefix
		for _, peer := range r.Peers {
			prefixes = append(prefixes, peer.CIDR.Prefix)
		}
		out = append(out, fmt.Sprint(r.Verdict, prefixes))
	}
	return out
}

func TestARefusedGroupAllowsItsValidCIDRsAndDeniesAll(t *testing.T) {
	s, repo, _, _ := newSource(t)
	m := &keyedMirror{texts: map[string]string{}}
	startKeyed(t, s, m)
	m.set(t, usesGroup, true)

	for _, step := range []struct{ spec, allows, denies string }{
		{"{externalCIDRs: [192.0.2.0/24]}", "[192.0.2.0/24]", "[192.0.2.0/24]"},
		{"{externalCIDRs: ['2001:db8::/32', 192.0.2.0/33]}", "[2001:db8::/32]", "[2001:db8::/32 0.0.0.0/0 ::/0]"},
		{"{externalCIDRs: [192.0.2.0/24], except: [192.0.2.1]}", "[]", "[0.0.0.0/0 ::/0]"},
	} {
		m.set(t, groupWith(step.spec), true)
		s.followEvents()
		require.Equal(t, []string{"allow " + step.allows, "deny " + step.denies}, cidrsOf(repo.policies["CiliumNetworkPolicy/x/c"]))
		require.Empty(t, refusedPods(s))
	}
	told(t, "the group is refused", s, codeHeld, "deny all outside addresses")
}

func TestAPolicyWithASpecForNodesKeepsItsLastGoodVersion(t *testing.T) {
	const policy = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: c},
 specs: [{nodeSelector: {}, ingress: [{fromEntities: [cluster]}]}, {endpointSelector: {}, ingress: [{%s: [cluster]}]}]}`
	s, repo, _, _ := newSource(t)
	m := &keyedMirror{texts: map[string]string{}}
	startKeyed(t, s, m)

	for _, field := range []string{"fromEntities", "fromEntity"} {
		m.set(t, fmt.Sprintf(policy, field), true)
		s.followEvents()
		require.Len(t, repo.policies["CiliumClusterwideNetworkPolicy//c"], 2)
	}
	told(t, "the policy is refused", s, codeHeld, "the last good version")
}
