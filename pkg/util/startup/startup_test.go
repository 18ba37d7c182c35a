package startup

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"
)

type (
	maps     struct{ opened bool }
	policies struct{ read bool }
)

type both struct {
	cell.In
	Maps     *maps
	Policies *policies
}

// example is a program of two modules; ran hears what it does.
func example(ran func(string), fails error) []Module {
	step := func(what string, err error) error { ran(what); return err }
	return []Module{
		{ID: "policies", Does: "what is allowed", Provide: []any{func(m *maps) *policies { ran("make policies"); return &policies{read: m.opened} }}, Steps: []Step{
			Do("serve", func(_ context.Context, m both) error { return step("serve", nil) }, "load"),
			Loop("watch", func(ctx context.Context, p *policies) error { ran("watch"); <-ctx.Done(); return ctx.Err() }, "load"),
		}},
		{ID: "maps", Does: "the kernel", Provide: []any{func() *maps { ran("make maps"); return &maps{opened: true} }}, Steps: []Step{
			Do("load", func(_ context.Context, m *maps) error { return step("load", fails) }),
		}},
	}
}

func TestModulesAreMadeAndTheirStepsRunAfterWhatTheyNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ran []string
		log := slog.New(slog.DiscardHandler)
		s := New(log)
		require.NotEmpty(t, s.Doing())
		h := Hive(s, example(func(what string) { ran = append(ran, what) }, nil))
		require.NoError(t, h.Start(log, t.Context()))
		synctest.Wait()
		require.Equal(t, []string{"make maps", "make policies", "load", "serve", "watch"}, ran)
		require.Empty(t, s.Doing())
		require.NoError(t, h.Stop(log, t.Context()))
		require.Empty(t, s.Failed())
	})
}

func TestAStepThatFailsEndsTheStartAndIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, full := slog.New(slog.DiscardHandler), errors.New("no room")
		s := New(log)
		var ran []string
		h := Hive(s, example(func(what string) { ran = append(ran, what) }, full))
		require.NoError(t, h.Start(log, t.Context()))
		err := <-s.Failed()
		require.ErrorIs(t, err, full)
		require.EqualError(t, err, "load: no room")
		require.Equal(t, "load", s.Doing())
		require.NotContains(t, ran, "serve")
		require.NoError(t, h.Stop(log, t.Context()))
	})
}

func TestARepeatedStepGoesOnAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, runs := slog.New(slog.DiscardHandler), 0
		s := New(log)
		h := Hive(s, []Module{{ID: "maps", Does: "the kernel", Provide: []any{func() *maps { return &maps{} }}, Steps: []Step{
			Repeat("mend", time.Minute, func(context.Context, *maps) error { runs++; return errors.New("not now") }),
		}}})
		require.NoError(t, h.Start(log, t.Context()))
		time.Sleep(150 * time.Second)
		require.NoError(t, h.Stop(log, t.Context()))
		require.Equal(t, 2, runs)
		require.Empty(t, s.Failed())
	})
}

func TestAModuleStartsAloneWithWhatItTakesOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ran []string
		log := slog.New(slog.DiscardHandler)
		all := example(func(what string) { ran = append(ran, what) }, nil)
		s := New(log)
		h := Hive(s, Alone(all[0], all))
		require.NoError(t, h.Start(log, t.Context()))
		synctest.Wait()
		require.Equal(t, []string{"make maps", "make policies", "serve", "watch"}, ran)
		require.NoError(t, h.Stop(log, t.Context()))
	})
}

func TestModulesAndStepsArePrintedWithWhatTheyNeed(t *testing.T) {
	var out strings.Builder
	require.NoError(t, Print(&out, example(nil, nil)))
	require.Equal(t, `Modules (<- those whose values it uses):
  policies   what is allowed  <- maps
  maps       the kernel

Steps of the start (<- those that it waits for):
   1. load
   2. serve  <- load
   3. watch  <- load
`, out.String())
}

func TestStepsThatCannotBeOrderedAreNamed(t *testing.T) {
	for want, steps := range map[string][]Step{
		`"a" of the start needs the step "b", which does not exist`: {{Name: "a", Needs: []string{"b"}}},
		"need each other: a, b":                    {{Name: "a", Needs: []string{"b"}}, {Name: "b", Needs: []string{"a"}}, {Name: "c"}},
		`two steps of the start have the name "a"`: {{Name: "a"}, {Name: "a"}},
	} {
		_, err := Order(steps)
		require.ErrorContains(t, err, want)
	}
}
