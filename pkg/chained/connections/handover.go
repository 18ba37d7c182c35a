package connections

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/ctmap"
)

const (
	blockedAtOnce = 256
	dnsPort       = 53

	// Seconds for which netfilter keeps a new entry at least, unless a packet sets its own timeout.
	timeoutTCP           = 86400
	handoverTimeoutOther = 120
)

// handover is a connection whose translation netfilter takes over.
type handover struct {
	translated nfct.Tuple // of the client's packets as the programs pass them on
	entry      nfct.Entry
}

// handOverServices makes netfilter translate the connections that the programs translate, and returns their number.
func handOverServices(ctx context.Context, m *pinned.Maps, out io.Writer) (int, error) {
	services := ServiceTables{Services: m.Services, Backups: m.Backups}
	translations, errServices := services.Read()
	tracked, errTracked := Tracked(m, func(_ nfct.Tuple, f ctmap.Flow) bool { return f.Service })
	entries, err := nfct.List()
	if err := errors.Join(errServices, errTracked, err); err != nil {
		return 0, err
	}

	all := planHandovers(translations, tracked, entries)
	var lost []handover
	err = nfct.With(func(table nfct.Table) error {
		rest, err := handOverDatagrams(table, services, all)
		if err != nil {
			return err
		}

		for batch := range slices.Chunk(rest, blockedAtOnce) {
			if err = handOver(ctx, table, services, batch); err != nil {
				break
			}
		}
		if errors.Is(err, nft.ErrUnsupported) {
			_, _ = fmt.Fprintf(out, "warning: %v, so a connection to a Service may break if it sends during its hand-over\n", err)
			lost, err = handOverUnblocked(table, services, rest)
		}
		return err
	})
	return len(all) - len(lost), err
}

func planHandovers(translations map[nfct.Tuple]Translation, tracked map[nfct.Tuple]ctmap.Flow, entries []nfct.Entry) []handover {
	netfilter := map[nfct.Tuple]nfct.Entry{}
	for _, e := range entries {
		netfilter[e.Original] = e
	}

	byReply := map[nfct.Tuple]handover{}
	for sent, t := range translations {
		translated := t.Tuple
		e, known := netfilter[translated] // with the other plugin's masquerading and mark
		if earlier := netfilter[sent]; !known && !earlier.Closed && earlier.Reply.From == t.To {
			e, known = earlier, true // of a run that was killed
		}
		if !known {
			e.Reply = translated.Reversed()
		}

		flow := tracked[translated]
		open := isOpen(flow) && !e.Closed && (known || flow.SeenReply) // else a firewall may have refused it
		if client := t.From; client.Addr() == t.To.Addr() {
			open = t.BackedUp
			e.Reply.To = netip.AddrPortFrom(HairpinSource(client.Addr()), client.Port())
		}

		e.Original = sent
		e.Timeout = max(e.Timeout, handoverTimeoutOther)
		if sent.Protocol == unix.IPPROTO_TCP {
			e.Timeout = max(e.Timeout, timeoutTCP)
		}
		if open {
			byReply[e.Reply] = handover{translated, e}
		}
	}
	return slices.Collect(maps.Values(byReply))
}

// isOpen reports whether a flow to a Service may still have packets that need its backend.
func isOpen(f ctmap.Flow) bool {
	closed := f.InitiatorClosing && f.ResponderClosing
	answeredQuery := f.Protocol == unix.IPPROTO_UDP && f.Responder.Port() == dnsPort && f.SeenReply
	return f.Service && f.Leg == ctmap.Direct && !closed && !answeredQuery
}

// handOverDatagrams moves the UDP flows one by one, and returns the connections that it leaves to handOver.
//
// It blocks nothing, because nobody repeats a lost datagram, and a new socket may get the port of any old flow.
// Only a datagram that comes between the two writes of its own flow goes astray, and that resets nothing.
func handOverDatagrams(table nfct.Table, services ServiceTables, all []handover) (rest []handover, err error) {
	var datagrams []handover
	for _, h := range all {
		isHairpin := h.translated.From.Addr() == h.translated.To.Addr() // which Forget leaves
		if h.translated.Protocol != unix.IPPROTO_UDP || isHairpin {
			rest = append(rest, h)
		} else {
			datagrams = append(datagrams, h)
		}
	}

	busy, err := handOverUnblocked(table, services, datagrams)
	return append(rest, busy...), err
}

// handOverUnblocked moves connections one by one. It returns those for which a packet has made an entry first.
func handOverUnblocked(table nfct.Table, services ServiceTables, all []handover) (busy []handover, err error) {
	for _, h := range all {
		if table.Put(h.entry) != nil {
			busy = append(busy, h)
			continue
		}
		if err := services.Forget([]nfct.Tuple{h.entry.Original}); err != nil {
			return nil, err
		}
	}
	return busy, nil
}

// handOver replaces netfilter's entries. The old and the new entry of a connection have the same
// reply tuple. A packet that met neither, or the wrong one, would get another port from netfilter,
// and its receiver would reset the connection. So such packets are dropped: replies for a moment,
// and those that the programs have translated until the programs are gone.
func handOver(ctx context.Context, table nfct.Table, services ServiceTables, batch []handover) error {
	var sent, translated, replies []nfct.Tuple
	for _, h := range batch {
		sent = append(sent, h.entry.Original)
		translated = append(translated, h.translated)
		replies = append(replies, h.entry.Reply)
	}

	if err := nfct.Block(ctx, slices.Concat(translated, replies)); err != nil {
		return err
	}
	if err := services.AwaitPackets(); err != nil {
		return err
	}

	for _, h := range batch {
		if err := table.Put(h.entry); err != nil {
			return err
		}
	}

	if err := nfct.Unblock(ctx, replies); err != nil {
		return err
	}
	return services.Forget(sent)
}
