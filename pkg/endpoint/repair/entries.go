package repair

import (
	"context"
	"errors"
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/util/spell"
)

// entries repairs weir_lxc, weir_epconfig and weir_bandwidth. An endpoint that is being built
// is left to the next check.
func (p *Repairer) entries(_ context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	removed, err := p.Maps.LXC.RemoveForeign()
	if removed > 0 {
		r.Note(upkeep.EndpointMap, "the endpoint map had %s of no endpoint", spell.Count(removed, "key"))
	}
	for _, e := range p.Endpoints.List() {
		p.Builder.IfIdle(e, func(row *endpoint.Row) {
			if row.Built() { // the policy is right before packets can find the pod again
				err = errors.Join(err, p.policy(row, r), p.limits(e, r), p.addresses(row, r))
			}
		})
	}
	if len(r.Changed) > 0 {
		err = errors.Join(err, p.Maps.Config.BumpRevisions())
	}
	return err
}

func (p *Repairer) policy(row *endpoint.Row, r *upkeep.Result) error {
	c, want := p.Maps.Config, row.KernelSettings.Flags()
	slot, revision, err1 := c.Policy(row.ID)
	flags, err2 := c.Flags(row.ID)
	mac, err3 := c.MAC(row.ID)
	right := slot == row.Slot && (revision != 0 || slot == 0) && flags == want && (!mac.IsZero() || row.MAC.IsZero())
	if err := errors.Join(err1, err2, err3); err != nil || right {
		return err
	}
	r.Note(upkeep.EndpointConf, "the policy slot or the settings of %s were changed", row.Who())
	return errors.Join(c.SetFlags(row.ID, want), c.AdoptMAC(row.ID, row.MAC), c.SetPolicy(row.ID, row.Slot, c.NextRevision()))
}

func (p *Repairer) limits(e *endpoint.Endpoint, r *upkeep.Result) (err error) {
	right := func(row *endpoint.Row) bool {
		b := row.Bandwidth
		return p.Maps.Bandwidth.Holds(row.ID, b) && p.Maps.Config.Limited(row.ID) == (b.Ingress.Rate|b.Egress.Rate != 0)
	}
	if right(e.Row()) {
		return nil
	}
	// Limits change without a build, but never during a turn. A deleted endpoint needs none.
	_ = e.Update(func(t *endpoint.Turn) {
		if !right(t.Row) {
			r.Note(upkeep.EndpointConf, "the bandwidth limits of %s were changed", t.Row.Who())
			err = p.Maps.Bandwidth.Set(e.ID, t.Row.Bandwidth)
		}
	})
	return err
}

func (p *Repairer) addresses(row *endpoint.Row, r *upkeep.Result) error {
	for i, a := range []netip.Addr{row.IPv4, row.IPv6} {
		want := endpoint.KernelInfo(*row.Layout, row.PrefixIdentities[i])
		entry, mirror := p.Maps.LXC.Holds(a, want)
		if !a.IsValid() || entry && mirror {
			continue
		}
		if err := p.Maps.LXC.Put(a, want); err != nil {
			return err
		}
		object := upkeep.EndpointMap
		if entry {
			object = upkeep.EndpointConf
		}
		r.Note(object, "the map entry for the address %s of %s was removed or changed", a, row.Who())
	}
	return nil
}
