package filesource

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	silentEarly = "{type: Ready, status: Unknown, lastTransitionTime: '2020-01-01T00:00:00Z'}"
	silentLate  = "{type: Ready, status: Unknown, lastTransitionTime: '2021-01-01T00:00:00Z'}"
)

func TestALiveNodeGetsTheAddressAndPrefixOfADeadOne(t *testing.T) {
	s, _, rows, _ := newSource(t)
	m := &keyedMirror{texts: map[string]string{}}
	startKeyed(t, s, m)
	set := func(name, condition string) {
		m.set(t, fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {podCIDRs: [10.0.2.0/24]}, "+
			"status: {addresses: [{type: InternalIP, address: 192.0.2.2}], conditions: [%s]}}", name, condition), true)
		s.followEvents()
	}
	warning := func() health.Warning {
		all := s.cfg.Warnings.List()
		require.Len(t, all, 1)
		return all[0]
	}
	set("a", "")
	set("b", "")
	require.Equal(t, health.BreaksPods, warning().Breaks, "nothing says yet which one is dead")
	require.Contains(t, warning().Text, "the Nodes a and b")

	for _, tt := range []struct{ what, a, b, live, dead string }{
		{"the successor sorts last", silentEarly, "{type: Ready, status: 'True'}", "b", "a"},
		{"the successor waits for its network", silentEarly, "{type: Ready, status: 'False'}", "b", "a"},
		{"the condition has no time", "{type: Ready, status: Unknown}", "", "b", "a"},
		{"the successor sorts first", "", silentLate, "a", "b"},
	} {
		set("a", tt.a)
		set("b", tt.b)
		nodes := rowsByKey(rows, rows.Nodes, func(n *workload.Node) string { return n.Name })
		require.Equal(t, "[192.0.2.2] [10.0.2.0/24]", fmt.Sprint(nodes[tt.live].Addresses, nodes[tt.live].PodCIDRs), tt.what)
		require.Equal(t, "[] []", fmt.Sprint(nodes[tt.dead].Addresses, nodes[tt.dead].PodCIDRs), tt.what)
		require.Contains(t, warning().Next, "kubectl delete node "+tt.dead, tt.what)
	}
}
