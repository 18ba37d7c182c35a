package proxy

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

// fake is the host, the proxy and the names of a Manager. The tests run on a virtual clock.
type fake struct {
	m  *Manager
	mu sync.Mutex
	fakeState
}

type fakeState struct {
	sets                  map[types.L7SetID]types.L7Set
	names                 []types.NameSet
	broken                error // of Connect
	stuck                 bool
	loadTime              time.Duration // of SetUp
	rejects               string
	conn                  *wire.Conn
	policy                wire.Policy // the last one that was accepted
	setUps, starts, stops int
}

func (f *fake) with(change func()) { f.mu.Lock(); defer f.mu.Unlock(); change() }

func (f *fake) state() (s fakeState) { f.with(func() { s = f.fakeState }); return s }

func (f *fake) Used() bool            { return f.state().setUps > 0 }
func (f *fake) Upgrade(string) error  { return nil }
func (f *fake) Stop() error           { f.with(func() { f.stops++ }); return nil }
func (f *fake) Sets() []types.NameSet { return f.state().names }

func (f *fake) SetUp(ctx context.Context) error {
	f.with(func() { f.setUps++ })
	wait.Sleep(ctx, f.state().loadTime)
	return nil
}

func (f *fake) Want(_ context.Context, selectors []types.NameMatch) (types.NameSet, error) {
	set := types.NameSet{Selectors: selectors}
	f.with(func() { f.names = []types.NameSet{set} })
	return set, nil
}

func (f *fake) Connect(context.Context, bool) (net.Conn, error) {
	f.with(func() { f.starts++ })
	if err := f.state().broken; err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	conn := wire.NewConn(ours)
	f.with(func() { f.conn, f.policy = conn, wire.Policy{} })
	go func() {
		conn.Send(wire.Message{Hello: &wire.Hello{Protocol: wire.Protocol}})
		for m, err := conn.Receive(); err == nil; m, err = conn.Receive() {
			if s := f.state(); !s.stuck {
				if s.rejects == "" && m.Policy != nil {
					f.with(func() { f.policy = *m.Policy })
				}
				conn.Send(wire.Message{ID: m.ID, Ack: &wire.Ack{Error: s.rejects, Rule: 7}})
			}
		}
	}()
	return theirs, nil
}

// prepare makes id the only set, and passes the station with it.
func (f *fake) prepare(t *testing.T, id types.L7SetID) error {
	f.with(func() { f.sets = map[types.L7SetID]types.L7Set{id: {Parser: types.ParserHTTP}} })
	return f.m.Prepare(t.Context(), []types.L7SetID{id})
}

func (f *fake) requireSet(t *testing.T, id types.L7SetID) {
	t.Helper()
	require.Equal(t, []types.L7SetID{id}, slices.Collect(maps.Keys(f.state().policy.Sets)))
}

func (f *fake) warnings() (texts string) {
	synctest.Wait()
	for _, w := range f.m.cfg.Warnings.List() {
		texts += w.Text
	}
	return texts
}

func withFake(t *testing.T, test func(*testing.T, *fake)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{}
		f.m = New(Config{Logger: slog.New(slog.DiscardHandler), Warnings: health.New(), Host: f, Names: f,
			Sets: func() map[types.L7SetID]types.L7Set { return f.state().sets }})
		go f.m.Run(t.Context())
		synctest.Wait()
		test(t, f)
	})
}

func TestTheProxyRunsOnlyWhileItIsNeeded(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.m.PushNames(t.Context()))
		time.Sleep(time.Hour)
		require.False(t, f.Used())
		require.NoError(t, f.prepare(t, 1))
		f.requireSet(t, 1)

		f.with(func() { f.sets = nil })
		for _, open := range []int{1, 0} {
			require.NoError(t, f.state().conn.Send(wire.Message{Status: &wire.Status{Connections: open}}))
			time.Sleep(time.Hour)
			require.Equal(t, 1-open, f.state().stops)
		}
		require.NoError(t, f.prepare(t, 1))
		f.requireSet(t, 1)
		require.Equal(t, 2, f.state().starts)
	})
}

func TestAProxyThatHangsIsStoppedWithinAMinute(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		for range 10 { // short pauses do not add up
			f.with(func() { f.stuck = true })
			time.Sleep(3 * patience)
			f.with(func() { f.stuck = false })
			time.Sleep(time.Minute)
		}
		require.Zero(t, f.state().stops)

		f.with(func() { f.stuck = true })
		time.Sleep(45 * time.Second)
		require.Equal(t, 1, f.state().stops)
	})
}

func TestB53AStuckProxyDelaysOnlyOneBuild(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		synctest.Wait()
		f.with(func() { f.stuck = true })
		began := time.Now()
		for id := range types.L7SetID(9) {
			require.NoError(t, f.prepare(t, id+1))
		}
		require.Equal(t, patience, time.Since(began))
		require.Contains(t, f.warnings(), "has not answered")
		f.with(func() { f.stuck = false })
		time.Sleep(time.Minute)
		require.Empty(t, f.warnings())
		f.requireSet(t, 9)
	})
}

func TestABuildWaitsForProgramsThatLoadSlowly(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		f.with(func() { f.loadTime = 3 * patience })

		require.NoError(t, f.prepare(t, 1))
		f.requireSet(t, 1)
		require.Empty(t, f.warnings())
	})
}

func TestTheWaitForTheFirstProxyIsBounded(t *testing.T) {
	for name, c := range map[string]struct{ loadTime, want time.Duration }{
		"the programs never load":     {time.Hour, maxLoading},
		"the proxy hangs after those": {2 * patience, 3 * patience},
	} {
		t.Run(name, func(t *testing.T) {
			withFake(t, func(t *testing.T, f *fake) {
				f.with(func() { f.loadTime, f.stuck = c.loadTime, true })

				began := time.Now()
				require.NoError(t, f.prepare(t, 1))
				require.Equal(t, c.want, time.Since(began))
				require.Contains(t, f.warnings(), "has not answered")
			})
		})
	}
}

func TestAHangIsNoticedWithoutAPolicyChangeAndSoIsItsEnd(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		for _, lasts := range []time.Duration{0, 5 * time.Minute, 5*time.Minute + 15*time.Second} {
			synctest.Wait()
			f.with(func() { f.stuck = true })
			time.Sleep(10 * time.Second)
			require.Contains(t, f.warnings(), "has not answered")

			time.Sleep(lasts)
			f.with(func() { f.stuck = false })
			time.Sleep(7 * time.Second)
			require.Empty(t, f.warnings())
		}
	})
}

func TestStateThatTheProxyCannotSaveIsAWarning(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		status := wire.Status{Problems: map[wire.Problem]uint64{wire.StateUnsaved: 1}}
		require.NoError(t, f.state().conn.Send(wire.Message{Status: &status}))
		require.Contains(t, f.warnings(), "could not save")
	})
}

func TestARejectedPolicyFailsOnlyBuildsWithNewSets(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		synctest.Wait()
		f.with(func() { f.rejects = "too long" })
		require.ErrorIs(t, f.prepare(t, 2), ErrRejected)
		require.Contains(t, f.warnings(), "rule 7: too long")
		require.NoError(t, f.prepare(t, 1))
		f.with(func() { f.rejects = "" })
		require.NoError(t, f.prepare(t, 2))
		require.Empty(t, f.warnings())
	})
}

func TestADeadProxyIsStartedAtOnceAndThenLessOften(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		f.state().conn.Close()
		time.Sleep(time.Millisecond)
		require.Empty(t, f.warnings())
		require.Equal(t, 2, f.state().starts)
		f.requireSet(t, 1)

		f.with(func() { f.broken = errors.New("no binary") })
		f.state().conn.Close()
		time.Sleep(10 * time.Minute)
		require.Contains(t, f.warnings(), "no binary")
		require.InDelta(t, 30, f.state().starts, 3)
	})
}

func TestWantedNamesAreSentAndProblemsAreToldForAWhile(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		both := []types.NameMatch{"a.test", "b.test"}
		require.NoError(t, f.state().conn.Send(wire.Message{Want: both}))
		require.NoError(t, f.state().conn.Send(wire.Message{Status: &wire.Status{Problems: map[wire.Problem]uint64{wire.NamesFull: 3}}}))
		require.Contains(t, f.warnings(), "because of a limit (3")
		require.Equal(t, []types.NameSet{{Selectors: both}}, f.state().policy.NameSets)
		time.Sleep(problemStands)
		require.Empty(t, f.warnings())
	})
}

func TestTheStationFQDNWaitsOnlyForSelectorsThatTheProxyLacks(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		require.NoError(t, f.prepare(t, 1))
		synctest.Wait()
		set, _ := f.Want(t.Context(), []types.NameMatch{"a.test"})
		require.NoError(t, f.m.RefreshNames(t.Context(), set.Selectors))
		require.Equal(t, []types.NameSet{set}, f.state().policy.NameSets)
		f.with(func() { f.stuck = true })
		require.NoError(t, f.m.RefreshNames(t.Context(), set.Selectors))
		require.ErrorIs(t, f.m.RefreshNames(t.Context(), []types.NameMatch{"b.test"}), errSilent)
	})
}

func TestProblemsThatTheProxyHasReportedBeforeDoNotCountAgain(t *testing.T) {
	withFake(t, func(t *testing.T, f *fake) {
		var lost uint64
		f.m.OnProblem(func(_ wire.Problem, more uint64) { f.with(func() { lost += more }) })
		require.NoError(t, f.prepare(t, 1))

		for _, count := range []uint64{616, 620, 620} {
			status := wire.Status{Problems: map[wire.Problem]uint64{wire.LogLost: count}, Reported: map[wire.Problem]uint64{wire.LogLost: 616}}
			require.NoError(t, f.state().conn.Send(wire.Message{Status: &status}))
			require.Equal(t, count > 616, f.warnings() != "")
			f.with(func() { require.Equal(t, count-616, lost) })
		}
	})
}

func TestEachLimitIsShownOnceWhateverTheReleaseOfTheProxy(t *testing.T) {
	type counts = map[wire.Problem]uint64
	for name, c := range map[string]struct {
		sent, counted counts
		warning       string
	}{
		"known": {counts{wire.LimitQueries: 2}, counts{wire.LimitQueries: 2},
			"DNS queries were dropped because too many were in progress (2 since the proxy started)"},
		"newer": {counts{"limit-x": 3}, counts{"limit-x": 3}, `the proxy has reached "limit-x" (3 since the proxy started)`},
	} {
		withFake(t, func(t *testing.T, f *fake) {
			counted := counts{}
			f.m.OnProblem(func(p wire.Problem, more uint64) { f.with(func() { counted[p] += more }) })
			require.NoError(t, f.prepare(t, 1))

			for range 2 {
				require.NoError(t, f.state().conn.Send(wire.Message{Status: &wire.Status{Problems: c.sent}}))
			}
			require.Equal(t, c.warning, f.warnings(), name)
			f.with(func() { require.Equal(t, c.counted, counted, name) })
		})
	}
}
