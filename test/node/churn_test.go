package node

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

type stock = box.Stock

func take(_ *testing.T, b *box.Box) (stock, error) { return b.Stock() }

// quiet counts when nothing has changed for half a second.
func quiet(t *testing.T, b *box.Box) (s stock) {
	t.Helper()
	var since time.Time
	b.Eventually("the node is quiet", func() bool {
		now, err := take(t, b)
		if err != nil || s == nil || len(now.Differs(s)) > 0 {
			since = time.Now()
		}
		s = now
		return time.Since(since) > 500*time.Millisecond
	})
	return s
}

// settles waits up to five seconds until the counts are those from before.
func settles(t *testing.T, b *box.Box, before stock, when string) {
	t.Helper()
	err := box.Poll(5*time.Second, 50*time.Millisecond, func() error {
		now, err := take(t, b)
		if err != nil {
			return err
		}
		if diff := now.Differs(before); len(diff) > 0 {
			return errors.New(strings.Join(diff, "; "))
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%s, five seconds later: %v", when, err)
	}
}

// prepareAll makes the namespaces of the pods named PREFIX-0 to PREFIX-(n-1).
func prepareAll(t *testing.T, b *box.Box, prefix string, n int) []*lab.AttachedPod {
	t.Helper()
	out := make([]*lab.AttachedPod, n)
	for i := range out {
		out[i] = prepare(t, b, prefix, i)
	}
	return out
}

// each calls fn for every pod, at most eight at a time, and joins the errors.
func each(pods []*lab.AttachedPod, fn func(*lab.AttachedPod) error) error {
	var g errgroup.Group
	g.SetLimit(8)
	errs := make([]error, len(pods))
	for i, p := range pods {
		g.Go(func() error { errs[i] = fn(p); return nil })
	}
	_ = g.Wait() // the functions return nil, theirs are in errs
	return errors.Join(errs...)
}

// removeAll takes the pods' namespaces away and forgets the pods.
func removeAll(t *testing.T, b *box.Box, pods []*lab.AttachedPod) {
	t.Helper()
	b.Record.Pods = slices.DeleteFunc(b.Record.Pods, func(p *lab.AttachedPod) bool { return slices.Contains(pods, p) })
	for _, p := range pods {
		if err := p.Netns.Remove(); err != nil {
			t.Fatal(err)
		}
	}
}
