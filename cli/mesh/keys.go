package mesh

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
)

// keys is the state of the encryption in one cluster.
type keys struct {
	generation int    // the highest
	node       string // one that has it
	rotating   bool
}

func summarize(nodes map[string]gen.Encryption) (k keys) {
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		e := nodes[name]
		differs := k.node != "" && e.Generation != k.generation
		k.rotating = k.rotating || e.Rotating || e.Generation == 0 || differs
		if e.Generation > k.generation {
			k.generation = e.Generation
			k.node = name
		}
	}
	return k
}

// mustRotate returns the member that needs one rotation before a join, or -1. The lower side follows the higher one,
// and odd and even generations have a device each. So with an even difference it would replace a key in use.
func mustRotate(a, b int) int {
	switch {
	case a == b || (a-b)%2 != 0:
		return -1
	case a < b:
		return 0
	}
	return 1
}

// settledKeys waits until no member rotates.
func (p *Plan) settledKeys(ctx context.Context, limit time.Duration) (all [2]keys, _ error) {
	for i, s := range p.sides {
		err := await(ctx, limit, func() error {
			nodes, failures := askAgents[gen.Encryption](ctx, s.Agents, "encryption", "status")
			for _, err := range failures {
				if len(nodes) == 0 {
					return err
				}
			}

			all[i] = summarize(nodes)
			if all[i].rotating {
				return fmt.Errorf("a rotation has not ended; see weir encryption status --context %s", s.API.Context)
			}
			return nil
		})
		if err != nil {
			return all, fmt.Errorf("read the keys of %s: %w", p.Members[i].Name, err)
		}
	}
	return all, nil
}

// needsKeys reports whether the clusters encrypt, and do not share their generation yet.
func (p *Plan) needsKeys() bool {
	return encrypts(p.sides[0]) && (p.Members[0].former == nil || p.Members[1].former == nil)
}

// CheckKeys is for a user who applies the objects: it refuses the generations that Apply would change.
func (p *Plan) CheckKeys(ctx context.Context, limit time.Duration) error {
	if !p.needsKeys() {
		return nil
	}
	all, err := p.settledKeys(ctx, limit)
	if err != nil {
		return err
	}

	refusal := &Refusal{}
	if i := mustRotate(all[0].generation, all[1].generation); i >= 0 {
		refusal.add("the key generations %d and %d would share a device; first run: weir encryption rotate --wait 5m --context %s",
			all[0].generation, all[1].generation, p.Members[i].Context)
	}
	return refusal.orNil()
}

func (p *Plan) alignKeys(ctx context.Context, limit time.Duration, say func(string)) error {
	if !p.needsKeys() {
		return nil
	}
	all, err := p.settledKeys(ctx, limit)
	i := mustRotate(all[0].generation, all[1].generation)
	if err != nil || i < 0 {
		return err
	}

	say("rotating the keys of " + p.Members[i].Name + " once, so that the join loses no packet")
	if _, err := p.sides[i].Agents[all[i].node](ctx, "encryption", "rotate"); err != nil {
		return fmt.Errorf("rotate the keys of %s: %w", p.Members[i].Name, err)
	}
	return p.CheckKeys(ctx, limit)
}
