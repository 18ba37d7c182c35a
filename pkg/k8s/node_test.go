package k8s

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANodeKeepsItsPrefixFromAPoolUntilAnotherGetsIt(t *testing.T) {
	m := New(Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Pools: true})
	const granted, waiting = `{"spec":{"Pool":"p"},"status":{"PodCIDRs":["10.1.0.0/24"]}}`, `{"spec":{"Pool":"p"}}`
	const fromPool, fromNode, none = `{"spec":{"podCIDRs":["10.1.0.0/24"]}}`, `{"spec":{"podCIDRs":["10.9.0.0/24"]}}`, `{"spec":{}}`
	for i, step := range []struct {
		pooled map[string]string
		want   string
	}{
		{nil, fromNode},
		{map[string]string{"a": waiting}, none},
		{map[string]string{"a": granted}, fromPool},
		{nil, fromPool},
		{map[string]string{"a": waiting}, fromPool},
		{map[string]string{"b": granted}, none},
		{map[string]string{"a": `{"spec":{}}`}, fromNode},
	} {
		nodes := map[string]string{"a": fromNode}
		m.kind(weirNodes.name).objects = step.pooled
		m.usePoolPrefixes(nodes)
		require.Equal(t, map[string]string{"a": step.want}, nodes, "step %d", i)
	}
}
