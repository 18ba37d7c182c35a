package connections

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/ctmap"
)

// Seconds that an idle flow is remembered, as in bpf/lib/flows.h.
const (
	timeoutEstablished = 86400
	timeoutAnswered    = 130
	timeoutOther       = 60
)

// Netfilter's defaults for UDP.
const (
	netfilterAnswered = 120
	netfilterOther    = 30
)

func now() uint32 { return uint32(bpf.FlowTime().Seconds()) }

// Tracked returns the wanted flows in Weir's conntrack that have not expired. Of the legs of a tuple it
// returns the one that the programs find first.
func Tracked(m *pinned.Maps, wanted func(nfct.Tuple, ctmap.Flow) bool) (map[nfct.Tuple]ctmap.Flow, error) {
	flows := map[nfct.Tuple]ctmap.Flow{}
	at := now()
	err := m.EachFlow(func(f ctmap.Flow) bool {
		t := nfct.Tuple{Protocol: f.Protocol, From: f.Initiator, To: f.Responder}
		if other, known := flows[t]; f.Expires > at && wanted(t, f) && (!known || f.Leg < other.Leg) {
			flows[t] = f
		}
		return true
	})
	return flows, err
}

// TrackedOf is Tracked for both directions of some connections, and for the flows that Import has written.
func TrackedOf(m *pinned.Maps, open []Connection) (map[nfct.Tuple]ctmap.Flow, error) {
	seen := make(map[nfct.Tuple]bool, len(open))
	for _, c := range open {
		seen[c.Seen] = true
	}
	return Tracked(m, func(t nfct.Tuple, f ctmap.Flow) bool { return f.Opened == 0 || seen[t] || seen[t.Reversed()] })
}

// IsProxied reports whether a flow is an open TCP connection from a client to the proxy.
func IsProxied(f ctmap.Flow) bool {
	return f.Leg == ctmap.Client && f.Protocol == unix.IPPROTO_TCP && f.SeenReply && !f.InitiatorClosing && !f.ResponderClosing
}

// Import writes those connections of pods into Weir's conntrack that the programs have not seen begin.
// It also records the real ends of those that kube-proxy translates. A connection for which hidesPod holds is never judged.
// The programs must be attached. Calls must not overlap.
func Import(m *pinned.Maps, pods Pods, hidesPod func(Connection) bool) error {
	open, err := List(m, pods)
	if err != nil {
		return err
	}
	for i, c := range open {
		open[i].exempt = hidesPod(c)
	}

	written, err := writeMissing(m, pods, open)
	if err != nil || len(written) == 0 {
		return err
	}

	// A connection that ended before it was written would occupy its ports for a day.
	if open, err = List(m, pods); err != nil {
		return err
	}
	for _, c := range open {
		delete(written, c.Seen)
	}
	for ended := range written {
		err = errors.Join(err, expire(m, ended))
	}
	return err
}

// ImportDatagrams is Import without TCP, before the programs are attached. They cannot tell that a
// datagram continues a flow, and would choose a new backend for it.
func ImportDatagrams(m *pinned.Maps, pods Pods) error {
	open, err := List(m, pods)
	if err != nil {
		return err
	}

	datagrams := slices.DeleteFunc(open, func(c Connection) bool { return c.Seen.Protocol == unix.IPPROTO_TCP })
	_, err = writeMissing(m, pods, datagrams)
	return err
}

// ImportAffinities lets sticky sessions keep their backends when Weir begins to choose for pods. It knows a session
// only while netfilter remembers one of its connections.
func ImportAffinities(m *pinned.Maps, pods Pods) error {
	var err error
	unread := nfct.Each(func(e nfct.Entry) {
		if err == nil && e.Answered && e.Translated() && pods.has(e.Original.From) {
			err = servicesOf(m).KeepAffinity(e)
		}
	})
	return errors.Join(err, unread)
}

// AwaitPackets returns when all packets obey the flags that were set before.
func AwaitPackets(m *pinned.Maps) error { return servicesOf(m).AwaitPackets() }

func writeMissing(m *pinned.Maps, pods Pods, open []Connection) (map[nfct.Tuple]bool, error) {
	tracked, err := TrackedOf(m, open)
	if err != nil {
		return nil, err
	}

	isOpen := make(map[nfct.Tuple]bool, len(open))
	for _, c := range open {
		isOpen[c.Seen] = true
	}
	services := servicesOf(m)
	realEnds, err := services.PruneRealEnds(func(seen nfct.Tuple) bool {
		f, ok := tracked[seen]
		// kube-proxy would give a forgotten flow a new backend. Without a record, the programs choose one.
		forgotten := seen.Protocol == unix.IPPROTO_UDP && pods.has(seen.From) && !isOpen[seen] && services.Serves(seen)
		return ok && f.Opened == 0 && !forgotten
	})
	if err != nil {
		return nil, err
	}

	written := map[nfct.Tuple]bool{}
	for _, c := range open {
		lacksRealEnds := c.Judged != c.Seen && realEnds[c.Seen] != c.Judged
		missing := true
		if f, ok := tracked[c.Seen]; ok {
			// Netfilter may have begun the flow anew since an earlier import, with its short timeout.
			outlastsNetfilter := f.Opened == 0 && c.translatedUntil != 0 && f.Expires > c.expiry()+1 // the clocks round
			missing = f.Leg == ctmap.Direct && (lacksRealEnds || outlastsNetfilter || c.exempt != f.Exempt)
		} else if f, ok := tracked[c.Seen.Reversed()]; ok { // a SYN proves the direction, a datagram does not
			missing = f.Leg == ctmap.Direct && f.Protocol != unix.IPPROTO_TCP
		}
		if !missing {
			continue
		}

		if lacksRealEnds { // a record is absent while it is replaced, so a correct one stays
			if err := services.SetRealEnds(c.Seen, c.Judged); err != nil {
				return nil, err
			}
		}
		if err := write(m, c); err != nil {
			return nil, err
		}
		written[c.Seen] = true
	}
	return written, nil
}

func tablesFor(m *pinned.Maps, t nfct.Tuple) (*ctmap.Map, backupmap.Table) {
	if t.From.Addr().Is4() {
		return m.CT4, m.Backups.Table(backupmap.Conntrack4)
	}
	return m.CT6, m.Backups.Table(backupmap.Conntrack6)
}

func expire(m *pinned.Maps, t nfct.Tuple) error {
	table, backups := tablesFor(m, t)
	key, _, err := table.Adopt(ctmap.Flow{Initiator: t.From, Responder: t.To, Protocol: t.Protocol, Expires: now()}, false)
	return errors.Join(err, backups.Delete(key))
}

// expiry returns the end of a connection's entry. That of a translated UDP flow comes a fixed time after
// netfilter's, as it does after each later packet. So the programs know when kube-proxy would choose anew.
func (c Connection) expiry() uint32 {
	switch {
	case c.translatedUntil != 0 && c.Answered:
		return c.translatedUntil + timeoutAnswered - netfilterAnswered
	case c.translatedUntil != 0:
		return c.translatedUntil + timeoutOther - netfilterOther
	case !c.Answered:
		return now() + timeoutOther
	case c.Seen.Protocol == unix.IPPROTO_TCP:
		return now() + timeoutEstablished
	}
	return now() + timeoutAnswered
}

func write(m *pinned.Maps, c Connection) error {
	table, backups := tablesFor(m, c.Seen)
	f := ctmap.Flow{
		Initiator:        c.Seen.From,
		Responder:        c.Seen.To,
		Protocol:         c.Seen.Protocol,
		SeenReply:        c.Answered,
		Established:      c.Answered && c.Seen.Protocol == unix.IPPROTO_TCP,
		Expires:          c.expiry(),
		Exempt:           c.exempt,
		InitiatorClosing: c.Closing, // whichever end it was: a SYN may then take the ports over
	}

	key, value, err := table.Adopt(f, c.Outside)
	if err != nil || !f.Established {
		return err
	}

	// An idle connection is the first to be evicted.
	return backups.Put(key, value, backupmap.Owner{Protocol: f.Protocol, Client: f.Initiator, Server: f.Responder}, f.Expires)
}
