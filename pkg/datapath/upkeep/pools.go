package upkeep

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/health"
)

// Pool is the prefix of one family's pods.
type Pool struct {
	Setting string // its name, for people
	Prefix  netip.Prefix
	Gateway netip.Addr // the node's address in the pool
}

// surroundings are the networks that the node is connected to.
type surroundings struct {
	networks []route.Network
	defaults []route.Default
}

func look() (s surroundings, err error) {
	if s.networks, err = route.Networks(); err == nil {
		s.defaults, err = route.Defaults()
	}
	return s, err
}

func (s surroundings) overlaps(p Pool) []route.Overlap {
	return route.Overlaps(p.Prefix, s.networks, s.defaults)
}

// Overlaps refuses, on its first run, a pool that contains the network of the default
// gateway; with allow it only warns. It also warns of other networks of the node that
// share addresses with a pool. On every run, routers gets the next hops of the node's
// default routes.
func Overlaps(pools []Pool, allow bool, routers func([]netip.Addr)) Step {
	const code = "pool-overlap"
	first := true
	ensure := func(context.Context) (Result, error) {
		s, err := look()
		if err != nil {
			return Result{}, err
		}
		var hops []netip.Addr
		for _, d := range s.defaults {
			if d.Via.IsValid() {
				hops = append(hops, d.Via)
			}
		}
		routers(hops)
		var r Result
		for _, p := range pools {
			if first {
				if err := refuse(p, s, allow); err != nil {
					return Result{}, err
				}
			}
			for _, o := range s.overlaps(p) {
				w := health.Warning{Code: code, Subject: p.Prefix.String() + " " + o.Link + " " + o.Prefix.String(), Breaks: health.BreaksPods,
					Text: fmt.Sprintf("%s %s shares addresses with %s of link %s: another machine there may have an address of the pool, and packets to pool addresses without a pod may leave the node", p.Setting, p.Prefix, o.Prefix, o.Link),
					Next: "give the pods a prefix that no link of the node is connected to"}
				if o.Gateway && allow {
					w.Breaks, w.Next = health.BreaksNothing, "make sure that nobody else uses addresses of the pool; --allow-pool-overlap permits this overlap"
				}
				r.Warnings = append(r.Warnings, w)
			}
		}
		first = false
		return r, nil
	}
	return Step{Name: "Pools and networks", Topic: TopicNetwork, Ensure: ensure, Codes: []string{code}}
}

// refuse returns an error for a pool that would cut off the node from its own network.
func refuse(p Pool, s surroundings, allow bool) error {
	for _, d := range s.defaults {
		if d.Via == p.Gateway {
			return fmt.Errorf("%s: the node's address in the pool, %s, is also the router of the default route on %s; give the pods another prefix", p.Setting, p.Gateway, d.Link)
		}
	}
	for _, o := range s.overlaps(p) {
		if o.Gateway && !allow {
			return fmt.Errorf("%s: %s contains %s, the network of the default gateway's link %s, whose addresses other machines may use; give the pods another prefix, or start with --allow-pool-overlap if no other machine uses addresses of the pool", p.Setting, p.Prefix, o.Prefix, o.Link)
		}
	}
	return nil
}

// Addresses maintains the node's own address in each pool.
func Addresses(pools []Pool) Step {
	return Step{Name: "Addresses of the node", Topic: TopicNetwork,
		Ensure: func(context.Context) (r Result, err error) {
			for _, p := range pools {
				changed, err := link.EnsureNodeAddress(p.Gateway)
				if err != nil {
					return r, err
				}
				if changed {
					r.Note(Address, "the node's address %s was removed", p.Gateway)
				}
			}
			return r, nil
		},
		Undo: func(context.Context) error {
			var errs []error
			for _, p := range pools {
				errs = append(errs, link.RemoveNodeAddress(p.Gateway))
			}
			return errors.Join(errs...)
		},
		List: func(context.Context) (out []string, err error) {
			for _, p := range pools {
				there, err := link.HasNodeAddress(p.Gateway)
				if err != nil {
					return out, err
				}
				if there {
					out = append(out, "address "+p.Gateway.String()+" on lo")
				}
			}
			return out, nil
		}}
}

// Routes adds unreachable routes, so that packets to pool addresses without a pod do not
// leave the node. It leaves out addresses that also belong to a network of the node.
// The pools may come and go.
func Routes(table route.Table, current func() []Pool) Step {
	var written []Pool
	return Step{Name: "Routes of the pools", Topic: TopicNetwork,
		Due: func() bool { return !slices.Equal(written, current()) },
		Ensure: func(context.Context) (Result, error) {
			s, err := look()
			if err != nil {
				return Result{}, err
			}
			var r Result
			var keep []netip.Prefix
			pools := current()
			for _, p := range pools {
				if len(s.overlaps(p)) == 0 {
					keep = append(keep, p.Prefix)
				}
			}
			if err := table.RemoveUnreachable(keep...); err != nil {
				return r, err
			}
			for _, p := range keep {
				changed, err := table.EnsureUnreachable(p)
				if err != nil {
					return r, err
				}
				if changed && (written == nil || slices.Contains(prefixes(written), p)) {
					r.Note(Route, "the unreachable route of pool %s was missing", p)
				}
			}
			written = pools
			return r, nil
		},
		Undo: func(context.Context) error { return table.RemoveUnreachable() },
		List: func(context.Context) (out []string, err error) {
			have, err := table.Unreachable()
			for _, p := range have {
				out = append(out, "unreachable route of pool "+p.String())
			}
			return out, err
		}}
}

// prefixes of pools.
func prefixes(pools []Pool) []netip.Prefix {
	out := make([]netip.Prefix, len(pools))
	for i, p := range pools {
		out[i] = p.Prefix
	}
	return slices.Clip(out)
}
