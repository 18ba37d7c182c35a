package neighbor

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	repeats     = 5
	repeatEvery = time.Second
)

// Link is one family on one device.
type Link struct {
	Index int
	Name  string
	MAC   [6]byte
	IPv4  bool
}

// Link returns the link on which the device answers for an address.
func (d Device) Link(a netip.Addr) Link {
	return Link{Index: d.Index, Name: d.Name, MAC: d.MAC, IPv4: a.Is4()}
}

// Responder answers ARP or NDP on one link. One goroutine may use it.
type Responder struct {
	link    Link
	conn    *packet.Conn
	groups  memberships
	wake    chan struct{}
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	addrs     map[netip.Addr]int // with the number of announcements that are left
	ownMACs   map[[6]byte]bool
	conflicts conflicts
}

// Listen returns a Responder without addresses.
func Listen(link Link) (*Responder, error) {
	filter, err := bpf.Assemble(link.filter())
	if err != nil {
		return nil, err
	}

	protocol := unix.ETH_P_IPV6
	if link.IPv4 {
		protocol = unix.ETH_P_ARP
	}
	device := &net.Interface{Index: link.Index, Name: link.Name}
	conn, err := packet.Listen(device, packet.Datagram, protocol, &packet.Config{Filter: filter})
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	r := &Responder{
		link:   link,
		conn:   conn,
		groups: memberships{device: link.Index, joined: map[netip.Addr]int{}},
		wake:   make(chan struct{}, 1),
		stop:   stop,
	}
	r.running.Go(func() { r.answer(ctx) })
	r.running.Go(func() { r.announce(ctx) })
	r.running.Go(func() { r.probe(ctx) })
	return r, nil
}

// filter keeps other packets in the kernel.
func (l Link) filter() []bpf.Instruction {
	var discovery []bpf.Instruction
	if !l.IPv4 {
		discovery = slices.Concat(
			dropUnless(bpf.LoadAbsolute{Off: ipv6NextHeader, Size: 1}, bpf.JumpEqual, unix.IPPROTO_ICMPV6),
			dropUnless(bpf.LoadAbsolute{Off: ipv6HeaderLength, Size: 1}, bpf.JumpGreaterOrEqual, neighborSolicitation),
			dropUnless(bpf.LoadAbsolute{Off: ipv6HeaderLength, Size: 1}, bpf.JumpLessOrEqual, neighborAdvertisement),
		)
	}
	return append(slices.Concat(discovery, onlyOf(l.Index)), bpf.RetConstant{Val: maxQuestion})
}

// onlyOf drops the frames for other hosts, and those of the device's VLANs.
func onlyOf(device int) []bpf.Instruction {
	return slices.Concat(
		dropUnless(bpf.LoadExtension{Num: bpf.ExtInterfaceIndex}, bpf.JumpEqual, uint32(device)),
		dropUnless(bpf.LoadExtension{Num: bpf.ExtType}, bpf.JumpLessThan, unix.PACKET_OTHERHOST),
	)
}

func dropUnless(load bpf.Instruction, test bpf.JumpTest, value uint32) []bpf.Instruction {
	return []bpf.Instruction{load, bpf.JumpIf{Cond: test, Val: value, SkipTrue: 1}, bpf.RetConstant{}}
}

const maxQuestion = 128

// Set replaces the addresses. It announces the new ones, and with again all.
func (r *Responder) Set(addrs []netip.Addr, again bool) error {
	next := make(map[netip.Addr]int, len(addrs))
	r.mu.Lock()
	for _, a := range addrs {
		left, known := r.addrs[a]
		if again || !known {
			left = repeats
			wait.Signal(r.wake)
		}
		next[a] = left
	}
	r.addrs = next
	r.conflicts.set(addrs, again)
	r.mu.Unlock()

	if r.link.IPv4 {
		return nil
	}
	return r.groups.set(addrs)
}

// SetOwnMACs names the node's devices, whose answers on the same link are no conflict. It keeps the map.
func (r *Responder) SetOwnMACs(macs map[[6]byte]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ownMACs = macs
}

// Conflicts returns the addresses for which another host answers too, with its MAC.
func (r *Responder) Conflicts() map[netip.Addr]net.HardwareAddr {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conflicts.confirmed()
}

func (r *Responder) probe(ctx context.Context) {
	for wait.Sleep(ctx, repeatEvery) {
		r.mu.Lock()
		due, regained := r.conflicts.tick()
		for _, a := range regained { // clients may still have the other host's MAC
			r.addrs[a] = repeats
		}
		r.mu.Unlock()

		for _, a := range due {
			r.send(probeFor(a, r.link.MAC[:]))
		}
	}
}

func (r *Responder) answer(ctx context.Context) {
	buffer := make([]byte, maxQuestion)
	for ctx.Err() == nil {
		n, from, err := r.conn.ReadFrom(buffer)
		if err != nil { // the device is down, or the socket closed
			wait.Sleep(ctx, 100*time.Millisecond)
			continue
		}

		sender := from.(*packet.Addr).HardwareAddr
		q, ok := parseQuestion(buffer[:n], sender)

		r.mu.Lock()
		if len(sender) == len(r.link.MAC) && !r.ownMACs[[6]byte(sender)] {
			r.conflicts.claimed(claimedAddress(buffer[:n]), sender)
		}
		_, own := r.addrs[q.target]
		r.mu.Unlock()

		if ok && own {
			r.send(q.answer(r.link.MAC[:]))
		}
	}
}

func (r *Responder) announce(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-time.After(repeatEvery):
		}

		r.mu.Lock()
		due := slices.DeleteFunc(slices.Collect(maps.Keys(r.addrs)), func(a netip.Addr) bool { return r.addrs[a] == 0 })
		for _, a := range due {
			r.addrs[a]--
		}
		r.mu.Unlock()

		for _, a := range due {
			r.send(announcements(a, r.link.MAC[:])...)
		}
	}
}

// send ignores errors: the network may lose a message too, so questions and announcements are repeated.
func (r *Responder) send(messages ...message) {
	_ = r.conn.SetWriteDeadline(time.Now().Add(time.Second))
	for _, m := range messages {
		_, _ = r.conn.WriteTo(m.payload, &packet.Addr{HardwareAddr: m.to})
	}
}

// Close stops the answers.
func (r *Responder) Close() {
	r.stop()
	_ = r.conn.Close()
	r.running.Wait()
	r.groups.close()
}
