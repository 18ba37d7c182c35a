package cache

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// slowPolicy knows a number at once, as the repository does, but the policy
// maps hold it only later.
type slowPolicy struct {
	mu    sync.Mutex
	heard map[identity.NumericIdentity]bool
	maps  bool
}

func (p *slowPolicy) UpdateIdentities(_ context.Context, added, _ identity.IdentityMap) error {
	p.mu.Lock()
	known := true
	for n := range added {
		known = known && p.heard[n]
		p.heard[n] = true
	}
	p.mu.Unlock()
	if known {
		return nil
	}
	time.Sleep(time.Minute)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maps = true
	return nil
}

func TestNobodyUsesANumberBeforeThePolicyMapsHoldIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &slowPolicy{heard: map[identity.NumericIdentity]bool{}}
		c := open(t, Config{Policy: p})
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Add(1)
			go func() {
				defer wg.Done()
				time.Sleep(time.Duration(i) * time.Second)
				if _, err := c.Acquire(t.Context(), app("same")); err != nil {
					t.Error(err)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				if !p.maps {
					t.Errorf("allocation %d returned early", i)
				}
			}()
		}
		wg.Wait()
		c.Close()
	})
}

// dialogue records what policy and backend are asked, and fails as often as it is told to.
type dialogue struct {
	*numbers
	said   []string
	faults map[string]int
}

func (d *dialogue) say(what string) error {
	if d.faults[what] > 0 {
		d.faults[what]--
		d.said = append(d.said, what+" fails")
		return errors.New("away")
	}
	d.said = append(d.said, what)
	return nil
}

func (d *dialogue) UpdateIdentities(_ context.Context, added, _ identity.IdentityMap) error {
	if len(added) > 0 {
		return d.say("announce")
	}
	return d.say("withdraw")
}

func (d *dialogue) Claim(ctx context.Context, sets []labels.LabelArray) []claim {
	if err := d.say("claim"); err != nil {
		return []claim{{err: err}}
	}
	return d.numbers.Claim(ctx, sets)
}

func (d *dialogue) Free(ctx context.Context, ids []identity.NumericIdentity) error {
	if err := d.say("free"); err != nil {
		return err
	}
	return d.numbers.Free(ctx, ids)
}

func talking(t *testing.T) (*Cache, *dialogue) {
	d := &dialogue{faults: map[string]int{}}
	c := open(t, Config{Policy: d, Rest: -1})
	d.numbers, c.backend = c.numbers, d
	return c, d
}

func TestAnIdentityGoesAsItCameAndWhateverFailsIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := talking(t)
		defer c.Close()
		d.faults = map[string]int{"withdraw": 2, "free": 1}
		id := take(t, c, app("a"))
		require.Equal(t, id, take(t, c, app("a")))
		require.False(t, give(t, c, id))
		require.True(t, give(t, c, id))
		require.Equal(t, []string{"claim", "announce", "withdraw fails", "withdraw fails", "withdraw", "free fails", "free"}, d.said)
		require.Nil(t, c.Held(id))

		d.faults["withdraw"] = 1
		id = take(t, c, app("a"))
		d.said = nil
		c.Release(id)
		take(t, c, app("a")) // while the number is on its way out
		require.Equal(t, []string{"withdraw fails", "withdraw", "free", "claim", "announce"}, d.said)
	})
}

func TestWhoCannotHaveANumberHoldsNothing(t *testing.T) {
	for _, what := range []string{"claim", "announce"} {
		c, d := talking(t)
		d.faults[what] = 1
		_, err := c.Acquire(ctx, app("a"))
		require.ErrorContains(t, err, "identity of k8s:app=a")
		require.ErrorContains(t, err, "away")
		require.Empty(t, c.bySet.hashed, what)
		require.Empty(t, c.numbers.byID, what)
		require.True(t, give(t, c, take(t, c, app("a"))))
	}
}
