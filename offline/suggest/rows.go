package suggest

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
)

// FromHistory is FromEvents for the connections of a history. cluster may be nil.
func FromHistory(all []*traffic.Connection, cluster *inventory.Inventory, o Options) (Result, error) {
	m, err := newMaker(o, cluster)
	if err != nil {
		return Result{}, err
	}

	sightings, err := m.readRows(all)
	if err != nil {
		return Result{}, err
	}
	return m.suggest(sightings)
}

func (m *maker) readRows(all []*traffic.Connection) (_ []sighting, err error) {
	type place struct {
		*history.End
		addr netip.Addr // of what is no pod
	}
	ends := map[place]*end{}
	parse := func(e *history.End, addr netip.Addr, pod string) (*end, error) {
		parsed := ends[place{End: e}]
		if parsed == nil {
			read, err := endOf(e.Peer(addr, ""))
			if err != nil {
				return nil, fmt.Errorf("reading the history: %w", err)
			}
			parsed = &read
			parsed.changing = e.Omitted != nil
			if e.Prefix.IsValid() && !e.Prefix.IsSingleIP() {
				parsed.prefix = e.Prefix
			}
			parsed.unselectable = parsed.unselectable || len(e.Labels) == 0 // a pod whose identity the node did not know
			ends[place{End: e}] = parsed
		}

		if !parsed.isPod() && parsed.addr != addr {
			if ends[place{e, addr}] == nil {
				ends[place{e, addr}] = new(*parsed)
				ends[place{e, addr}].addr = addr
			}
			return ends[place{e, addr}], nil
		}
		if _, name, _ := strings.Cut(pod, "/"); name != "" && (parsed.podName == "" || name < parsed.podName) {
			parsed.podName = name
		}
		return parsed, nil
	}

	sightings := make([]sighting, 0, len(all))
	for _, c := range all {
		from, errFrom := parse(c.From, c.Example.FromAddr, c.Example.FromPod)
		to, errTo := parse(c.To, c.Example.ToAddr, c.Example.ToPod)
		if err := cmp.Or(errFrom, errTo); err != nil {
			return nil, err
		}

		s := sighting{
			flow:       flow{from: from, to: to, port: port{c.Protocol, c.Port, c.LastPort}},
			outcomes:   c.Outcomes,
			passed:     c.Passed(),
			names:      c.To.Names,
			viaService: c.ViaService,
			service:    c.Example.Service,
			row:        c,

			asksDNSCache: c.AsksDNSCache(),
			isRequest:    c.Request.Protocol != "",
		}
		if c.Widened() && s.passed {
			m.ruleNote("the history has summed many connections up as %s, and all of that is allowed", c)
			s.note = "the history has summed many connections up, and all of that is allowed"
		}
		sightings = append(sightings, s)
	}
	return sightings, nil
}
