package monitor

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
)

// counters are those of a kernel.
type counters struct {
	lost    uint64
	leftOut map[uint16]uint64
	err     error
}

func (c *counters) LostEvents() (uint64, error) { return c.lost, c.err }
func (c *counters) LeftOutEvents() (sum uint64, err error) {
	for _, n := range c.leftOut {
		sum += n
	}
	return sum, c.err
}
func (c *counters) LeftOut() (map[uint16]uint64, error) {
	return maps.Collect(maps.All(c.leftOut)), c.err
}

func (c *counters) losses(t *testing.T) *Losses {
	return &Losses{Ring: c, Shares: c, File: t.TempDir() + "/told"}
}

// byEndpoint holds the numbers of notices; 0 is the ring.
type byEndpoint map[uint16]uint64

// told returns the notices of a step, which must succeed.
func told(t *testing.T, step func(publish func(Event)) error) byEndpoint {
	t.Helper()
	out := byEndpoint{}
	require.NoError(t, step(func(e Event) {
		require.Equal(t, flow.Lost, e.Type)
		out[e.Endpoint] += e.Lost
	}))
	return out
}

func (l *Losses) start(publish func(Event)) error {
	return l.begin(publish, slog.New(slog.DiscardHandler))
}

func TestN54TheSourceTellsWhatAnEndpointLeftOut(t *testing.T) {
	kernel := &counters{lost: 10, leftOut: byEndpoint{7: 100}}
	l := kernel.losses(t)
	require.Empty(t, told(t, l.start), "a former version may have told them")
	*kernel = counters{14, byEndpoint{7: 150, 9: 3}, errors.New("gone")}
	require.Error(t, l.tell(nil))
	kernel.err = nil
	require.Equal(t, byEndpoint{0: 4, 7: 50, 9: 3}, told(t, l.tell))
	l.Shares = nil // an unchanged sum needs no look at them
	require.Empty(t, told(t, l.tell))
}

func TestTheNextAgentTellsTheLossesOfTheTimeWithoutOne(t *testing.T) {
	kernel := &counters{}
	l := kernel.losses(t)
	restart := func() byEndpoint {
		l = &Losses{Ring: kernel, Shares: kernel, File: l.File}
		return told(t, l.start)
	}
	require.Empty(t, restart())
	*kernel = counters{lost: 10, leftOut: byEndpoint{7: 100}}
	require.Equal(t, byEndpoint{0: 10, 7: 100}, told(t, l.tell))
	*kernel = counters{lost: 14, leftOut: byEndpoint{7: 100, 9: 3}}
	require.Equal(t, byEndpoint{0: 4, 9: 3}, restart())
	require.Empty(t, restart())

	*kernel = counters{} // a reboot
	require.Empty(t, restart())
	kernel.lost = 2
	require.Equal(t, byEndpoint{0: 2}, restart())

	for _, damaged := range []string{`{"lost":1,"leftOut":7}`, "{}", "null"} {
		require.NoError(t, os.WriteFile(l.File, []byte(damaged), 0o600))
		require.Empty(t, restart(), "%s invents a loss", damaged)
	}
}

func TestAnAgentThatDiesWhileItTellsALossLeavesNothingToRepeat(t *testing.T) {
	kernel := &counters{}
	l := kernel.losses(t)
	require.Empty(t, told(t, l.start))
	kernel.lost = 10
	var repeated byEndpoint
	require.NoError(t, l.tell(func(Event) {
		repeated = told(t, (&Losses{Ring: kernel, Shares: kernel, File: l.File}).start)
	}))
	require.Equal(t, byEndpoint{}, repeated)
}
