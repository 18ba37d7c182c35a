package upkeep

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
)

func TestN31WhatOthersTookAwayIsPutBackAndTold(t *testing.T) {
	var order []string
	there, broken := false, error(nil)
	lost := health.Warning{Code: "lost", Subject: "it"}
	steps := []Step{
		{Name: "First", Ensure: func(context.Context) (Result, error) { return Result{}, broken },
			Undo: func(context.Context) error { order = append(order, "first"); return errors.New("no") }},
		{Name: "Second", Codes: []string{"lost"}, Ensure: func(context.Context) (r Result, err error) {
			if !there {
				r.Changed, r.Warnings = []Change{{Route, "it was removed"}}, []health.Warning{lost}
			}
			there = true
			return r, nil
		}, Undo: func(context.Context) error { order = append(order, "second"); return nil }},
	}
	warnings := health.New()
	k := New(slog.New(slog.DiscardHandler), warnings, steps...)
	codes := func() (out []string) {
		for _, w := range warnings.List() {
			out = append(out, w.Code)
		}
		return out
	}
	require.NoError(t, k.SetUp(t.Context()))
	require.Equal(t, []string{"lost"}, codes(), "what was missing before the first set-up is nobody's doing")
	k.check(t.Context())
	require.Empty(t, codes())
	there, broken = false, errors.New("not now")
	k.check(t.Context())
	require.Equal(t, []string{codeFailing, "lost", codePutBack}, codes(), "a step that fails does not stop the others")
	broken = nil
	k.check(t.Context())
	require.Equal(t, []string{codePutBack}, codes())
	require.EqualValues(t, 1, k.Repairs()["route"])
	require.ErrorContains(t, k.Undo(t.Context()), "undo first: no")
	require.Equal(t, []string{"second", "first"}, order)
	broken = errors.New("not now")
	require.Error(t, k.SetUp(t.Context()))
}

func TestAStepIsLeftOutOnlyWhileNothingChangesAndNothingIsWrong(t *testing.T) {
	const checks = 2 * (maxSkips + 1)
	for name, c := range map[string]struct {
		topic  Topic
		result Result
		err    error
		want   int
	}{
		"its topic is unchanged": {topic: TopicNetwork, want: 2},
		"its topic changes":      {topic: TopicFilter, want: checks},
		"it has no topic":        {want: checks},
		"it fails":               {topic: TopicNetwork, err: errors.New("not now"), want: checks},
		"it warns":               {topic: TopicNetwork, result: Result{Warnings: []health.Warning{{}}}, want: checks},
		"it corrects something":  {topic: TopicNetwork, result: Result{Changed: []Change{{Route, "it was removed"}}}, want: checks},
	} {
		runs := 0
		k := New(slog.New(slog.DiscardHandler), health.New(), Step{Topic: c.topic, Ensure: func(context.Context) (Result, error) {
			runs++
			return c.result, c.err
		}})
		for range checks {
			k.check(t.Context(), TopicNetwork)
		}
		require.Equal(t, c.want, runs, name)
	}
}

func TestALargeMapIsReadLessOften(t *testing.T) {
	for entries, want := range map[int]int{entriesPerCheck - 1: 12, entriesPerCheck: 6, 1 << 20: 2} {
		runs := 0
		k := New(slog.New(slog.DiscardHandler), health.New(), Step{Repair: func(_ context.Context, _ Scope, r *Result) error {
			runs, r.Entries = runs+1, entries
			return nil
		}})
		for range 12 {
			k.pass(t.Context(), round{scope: Scope{All: true}}, nil, repairDue)
		}
		require.Equal(t, want, runs, entries)
	}
}

func TestAStepThatIsOnlyDueIsUpdatedButStillComparedNowAndThen(t *testing.T) {
	var ensured, updated int
	k := New(slog.New(slog.DiscardHandler), health.New(), Step{
		Topic:  TopicNetwork,
		Due:    func() bool { return true },
		Ensure: func(context.Context) (Result, error) { ensured++; return Result{}, nil },
		Update: func(context.Context) (Result, error) { updated++; return Result{}, nil },
	})
	for range 2 * (maxSkips + 1) {
		k.check(t.Context(), TopicNetwork)
	}
	require.Equal(t, [2]int{2, 2 * maxSkips}, [2]int{ensured, updated})

	k.check(t.Context(), TopicNetwork)
	k.check(t.Context())
	require.Equal(t, 4, ensured, "after a notice")
}
