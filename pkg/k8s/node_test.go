package k8s

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/health"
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
		{map[string]string{"a": waiting}, fromNode},
		{map[string]string{"a": `{"spec":{"Pool":"p","PodCIDRs":["10.9.0.0/24"]}}`}, fromNode},
		{map[string]string{"a": `{"spec":{"Pool":"p","PodCIDRs":["10.8.0.0/24"]}}`}, none},
		{map[string]string{"a": waiting, "b": `{"spec":{"Pool":"p"},"status":{"PodCIDRs":["10.9.0.0/25"]}}`}, none},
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

// fullPool is a server on which the WeirNode a waits, and b has a prefix.
func fullPool(t *testing.T, ofB string) *Client {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := `{"metadata":{"name":"a","labels":{"weir.net/schema":"999"}},"status":{"problem":"the pool is full"}}` // also serves as the CRD
		if strings.HasSuffix(r.URL.Path, "/weirnodes") {
			answer = fmt.Sprintf(`{"metadata":{"resourceVersion":"1"},"items":[{"metadata":{"name":"b"},"status":{"podCIDRs":[%q]}}]}`, ofB)
		}
		_, _ = w.Write([]byte(answer))
	}))
	t.Cleanup(s.Close)
	c, err := ClientFor(&rest.Config{Host: s.URL})
	require.NoError(t, err)
	return c
}

func TestAStoredPrefixIsUsedOnlyWhileNoOtherNodeHasIt(t *testing.T) {
	dir, log, last := t.TempDir(), slog.New(slog.DiscardHandler), []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}
	require.NoError(t, save(dir, prefixesFile, []byte(`["10.1.0.0/24"]`)))
	free, taken, warnings := fullPool(t, "10.1.1.0/24"), fullPool(t, "10.1.0.0/25"), health.New()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	none := func() map[string]string { return nil }
	require.ErrorContains(t, taken.Announce(ctx, "a", "p", last, none, warnings), "belongs to the WeirNode b")

	go func() { _ = free.Announce(ctx, "a", "p", last, none, warnings) }()
	require.Eventually(t, func() bool { return strings.Contains(fmt.Sprint(warnings.List()), "the pool is full") }, time.Minute, 10*time.Millisecond)

	var why error
	waiting := func(err error) { why = err; cancel() }
	got, err := free.PodPrefixes(ctx, "a", "p", dir, log, waiting)
	require.NoError(t, err)
	require.Equal(t, last, got)
	got, _ = taken.PodPrefixes(ctx, "a", "p", dir, log, waiting)
	require.Empty(t, got)
	require.ErrorContains(t, why, "belongs to the WeirNode b")
}
