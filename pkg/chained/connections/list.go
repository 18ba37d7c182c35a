package connections

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
)

// Pods has the path of the network namespace for each address of some local pods.
type Pods map[netip.Addr]string

// PodsOf returns the pods of endpoints.
func PodsOf(rows []*endpoint.Row) Pods {
	pods := Pods{}
	for _, r := range rows {
		for _, addr := range r.Addrs() {
			pods[addr] = r.NetNS
		}
	}
	return pods
}

func (p Pods) has(end netip.AddrPort) bool {
	_, ok := p[end.Addr()]
	return ok
}

// Connection is an open connection on a pod's link. Its tuples go from the client to the server.
type Connection struct {
	Seen     nfct.Tuple // as the programs track it
	Judged   nfct.Tuple // the same, but without kube-proxy's translation of a Service that Weir serves
	Outside  bool       // the client of Seen is neither a local pod nor the node, whose address it may have
	Answered bool
	Closing  bool // at least one end has closed

	exempt          bool
	translatedUntil uint32 // when netfilter forgets the backend of a UDP flow, by the clock of now; else 0
}

// listing collects connections. The first source that has one decides its direction.
type listing struct {
	pods     Pods
	maps     *pinned.Maps
	services ServiceTables
	node     []netip.Addr
	found    map[nfct.Tuple]Connection
}

// List returns the open connections of pods.
func List(m *pinned.Maps, pods Pods) ([]Connection, error) {
	byLink, err := Addresses()
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	l := listing{
		pods:     pods,
		maps:     m,
		services: servicesOf(m),
		node:     slices.Concat(slices.Collect(maps.Values(byLink))...),
		found:    map[nfct.Tuple]Connection{},
	}

	sockets, err := socketsOf(pods) // first, so that the other sources know their translations
	if err != nil {
		return nil, err
	}

	var midstream []nfct.Entry
	err = nfct.Each(func(e nfct.Entry) {
		if !e.Midstream || e.Translated() {
			l.addEntry(e)
		} else if !e.Closed {
			midstream = append(midstream, e)
		}
	})
	if err != nil {
		return nil, err
	}

	for _, s := range sockets {
		if err := l.addSocket(s); err != nil {
			return nil, err
		}
	}
	for _, e := range midstream { // for pods in virtual machines, whose sockets are hidden
		l.addEntry(e)
	}
	return slices.Collect(maps.Values(l.found)), nil
}

func servicesOf(m *pinned.Maps) ServiceTables {
	return ServiceTables{Services: m.Services, Backups: m.Backups}
}

func socketsOf(pods Pods) (all []nfct.Socket, err error) {
	for _, path := range slices.Compact(slices.Sorted(maps.Values(pods))) {
		var sockets []nfct.Socket
		err := InNetns(path, func() (err error) {
			sockets, err = nfct.Sockets()
			return err
		})
		if err != nil && !IsGone(err) && !lacksSocketDiag(err) {
			return nil, fmt.Errorf("in the network namespace %s: %w", path, err)
		}

		for _, s := range sockets {
			if pods[s.Local.Addr()] == path && !s.Peer.Addr().IsLoopback() {
				all = append(all, s)
			}
		}
	}
	return all, nil
}

// lacksSocketDiag reports whether the kernel cannot list sockets, like that of minikube. Netfilter's entries must do then.
func lacksSocketDiag(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP)
}

func (l *listing) addSocket(s nfct.Socket) error {
	t := nfct.Tuple{Protocol: unix.IPPROTO_TCP, From: s.Local, To: s.Peer}
	if s.Inbound {
		t = t.Reversed()
	}
	t, err := l.services.Translate(t)
	if !l.services.IsClusterIP(t) { // else netfilter has listed it, or it has ended
		l.add(Connection{Seen: t, Judged: t, Answered: !s.Opening, Closing: s.Closing}, t.From.Addr())
	}
	return err
}

// addEntry adds a connection as its client sends it, and as its server receives it.
func (l *listing) addEntry(e nfct.Entry) {
	if e.Closed {
		return
	}

	client := e.Original.From
	addView := func(seen nfct.Tuple) {
		c := Connection{Seen: seen, Judged: seen, Answered: e.Answered, Closing: e.Closing}
		if e.Translated() && l.isLocalPod(client) && l.services.Serves(e.Original) {
			c.Judged = e.Original.WithDestination(e.Reply.From)
			if e.Original.Protocol == unix.IPPROTO_UDP {
				c.translatedUntil = now() + e.Timeout
			}
		}
		l.add(c, client.Addr())
	}

	if l.pods.has(client) {
		addView(e.Original)
	}
	if l.pods.has(e.Reply.From) {
		addView(e.Reply.Reversed())
	}
}

// add takes the address that the client had before any masquerading.
func (l *listing) add(c Connection, client netip.Addr) {
	from, to := c.Seen.From.Addr(), c.Seen.To.Addr()
	_, known := l.found[c.Seen]
	_, knownReversed := l.found[c.Seen.Reversed()]
	hasNoEntry := from == to || client == HairpinSource(to) // within the pod, or a hairpin by Weir
	if known || knownReversed || hasNoEntry {
		return
	}

	c.Outside = !l.isLocalPod(c.Seen.From) && !slices.Contains(l.node, client) && !client.IsLoopback()
	l.found[c.Seen] = c
}

func (l *listing) isLocalPod(end netip.AddrPort) bool {
	if l.pods.has(end) {
		return true
	}
	_, found, _ := l.maps.LXC.Get(end.Addr())
	return found
}
