package services

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestAnOutsideUDPFlowCanReturnToItsBackendManyTimes(t *testing.T) {
	const returns = 40 // more than MOVE_TRIES in bpf/lib/tuples.h

	s := startSite(t, testutils.Kernel(t, tools...), "native")
	s.service("", s.near)
	udp := slices.DeleteFunc(ways(s.client, s.n1.addrs, nodePort), func(w way) bool { return w.network != "udp" })
	flows := s.open(udp)

	for change, backend := range slices.Repeat([]end{s.far, s.near}, returns) {
		s.service("", backend)
		for _, flow := range flows {
			answer, err := exchange(flow, "again", patience)
			require.NoError(t, err, "after %d changes", change)
			require.Equal(t, backend.name, answer.name)
		}
	}
}
