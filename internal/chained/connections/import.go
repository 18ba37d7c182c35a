package connections

import (
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/internal/backupmap"
	"github.com/weirnet/weir/internal/chained/nfct"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/ctmap"
)

// Seconds that an idle flow is remembered, as in bpf/lib/flows.h.
const (
	timeoutEstablished = 86400
	timeoutOther       = 60
)

func now() uint32 { return uint32(bpf.FlowTime().Seconds()) }

// Tracked returns the flows in Weir's conntrack that have not expired. Of the legs of a tuple it
// returns the one that the programs find first.
func Tracked(m *pinned.Maps) (map[nfct.Tuple]ctmap.Flow, error) {
	flows, at := map[nfct.Tuple]ctmap.Flow{}, now()
	err := m.EachFlow(func(f ctmap.Flow) bool {
		t := nfct.Tuple{Protocol: f.Protocol, From: f.Initiator, To: f.Responder}
		if other, known := flows[t]; f.Expires > at && (!known || f.Leg < other.Leg) {
			flows[t] = f
		}
		return true
	})
	return flows, err
}

// IsProxied reports whether a flow is an open TCP connection from a client to the proxy.
func IsProxied(f ctmap.Flow) bool {
	return f.Leg == ctmap.Client && f.Protocol == unix.IPPROTO_TCP && f.SeenReply && !f.InitiatorClosing && !f.ResponderClosing
}

// Import writes those connections into Weir's conntrack that the programs have not seen begin.
// Calls must not overlap.
func Import(m *pinned.Maps, open []Connection) error {
	tracked, err := Tracked(m)
	if err != nil {
		return err
	}
	hasRealEnds, err := servicesOf(m).PruneRealEnds(func(seen nfct.Tuple) bool {
		f, ok := tracked[seen]
		return ok && f.Opened == 0
	})
	if err != nil {
		return err
	}
	for _, c := range open {
		missing := true
		if f, ok := tracked[c.Seen]; ok {
			missing = f.Leg == ctmap.Direct && c.Judged != c.Seen && !hasRealEnds[c.Seen]
		} else if f, ok := tracked[c.Seen.Reversed()]; ok { // a SYN proves the direction, a datagram does not
			missing = f.Leg == ctmap.Direct && f.Protocol != unix.IPPROTO_TCP
		}
		if !missing {
			continue
		}
		if err := write(m, c); err != nil {
			return err
		}
	}
	return nil
}

func write(m *pinned.Maps, c Connection) error {
	if c.Judged != c.Seen {
		if err := servicesOf(m).SetRealEnds(c.Seen, c.Judged); err != nil {
			return err
		}
	}
	table, kind := m.CT6, backupmap.Conntrack6
	if c.Seen.From.Addr().Is4() {
		table, kind = m.CT4, backupmap.Conntrack4
	}
	f := ctmap.Flow{Initiator: c.Seen.From, Responder: c.Seen.To, Protocol: c.Seen.Protocol, SeenReply: c.Answered, Expires: now() + timeoutOther}
	if c.Answered && f.Protocol == unix.IPPROTO_TCP {
		f.Established, f.Expires = true, now()+timeoutEstablished
	}
	key, value, err := table.Adopt(f, c.Outside)
	if err != nil || !f.Established {
		return err
	}
	// An idle connection is the first to be evicted.
	return m.Backups.Table(kind).Put(key, value, backupmap.Owner{Protocol: f.Protocol, Client: f.Initiator, Server: f.Responder}, f.Expires)
}
