package gossip

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"io"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	timeout   = 2 * time.Second
	joinEvery = 2 * time.Second
	maxJoins  = 16 // at a time; any member that answers tells of the others
)

// Config of a Group. It must not be logged, because it has the key.
type Config struct {
	Node  string
	Addr  netip.AddrPort // all speakers have the same port
	Key   string
	Probe time.Duration
	Meets bool // false: the group expects no members, and only carries messages
}

// Group is this speaker's view of the living ones. It is safe for concurrent use.
type Group struct {
	Config
	list    *memberlist.Memberlist
	stop    context.CancelFunc
	joining sync.WaitGroup
	receive func([]byte)

	mu       sync.Mutex
	own      []byte
	expected map[string]netip.Addr
	members  map[string]speaker.Member
	revision uint64
}

// Join returns after a first attempt to reach the others, so that a new speaker does not take itself for the only one.
// The function receive gets the messages of Send. It must neither block nor keep them.
func Join(config Config, own speaker.Member, expected map[string]netip.Addr, receive func([]byte)) (_ *Group, err error) {
	g := &Group{Config: config, receive: receive, own: encode(own), expected: expected, members: map[string]speaker.Member{}}

	key := sha256.Sum256([]byte(config.Key))
	c := memberlist.DefaultLANConfig()
	c.Name = config.Node
	c.SecretKey = key[:]
	c.Delegate = delegate{g}
	c.Events = delegate{g}
	c.BindAddr, c.BindPort = config.Addr.Addr().String(), int(config.Addr.Port())
	c.AdvertiseAddr, c.AdvertisePort = c.BindAddr, c.BindPort
	c.ProbeInterval = config.Probe
	c.ProbeTimeout = config.Probe / 2
	c.GossipInterval = 100 * time.Millisecond
	c.TCPTimeout = timeout
	c.SuspicionMaxTimeoutMult = 2
	c.DeadNodeReclaimTime = time.Second // a node may return with another address
	c.LogOutput = io.Discard            // it logs each failed join, and each packet of a stranger

	if g.list, err = memberlist.Create(c); err != nil {
		return nil, err
	}

	g.joinMissing()
	ctx, stop := context.WithCancel(context.Background())
	g.stop = stop
	g.joining.Go(func() {
		for wait.Sleep(ctx, joinEvery) { // memberlist alone heals no long partition
			g.joinMissing()
		}
	})
	return g, nil
}

func (g *Group) joinMissing() {
	var joins sync.WaitGroup
	defer joins.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()

	started := 0
	for node, addr := range g.expected {
		if _, alive := g.members[node]; !alive && started < maxJoins {
			started++
			joins.Go(func() {
				_, _ = g.list.Join([]string{netip.AddrPortFrom(addr, g.Addr.Port()).String()}) // Members shows a failure
			})
		}
	}
}

// Update sets what the others learn about this speaker, and the nodes that should have one.
func (g *Group) Update(own speaker.Member, expected map[string]netip.Addr) {
	text := encode(own)
	g.mu.Lock()
	changed := !bytes.Equal(text, g.own)
	g.own = text
	g.expected = expected
	g.mu.Unlock()
	if changed {
		_ = g.list.UpdateNode(time.Millisecond) // the broadcast goes on after this wait
	}
}

// Members returns the living speakers, and a number that grows with each change.
func (g *Group) Members() (map[string]speaker.Member, uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.members), g.revision
}

// Send sends a datagram, which may get lost, to the speaker at an address. That need not be a member.
func (g *Group) Send(to netip.Addr, message []byte) {
	_ = g.list.SendToAddress(memberlist.Address{Addr: netip.AddrPortFrom(to, g.Addr.Port()).String()}, message)
}

// Leave lets the others take over at once.
func (g *Group) Leave() {
	g.stop()
	_ = g.list.Leave(timeout) // otherwise their probes find out
	_ = g.list.Shutdown()     // it never fails
	g.joining.Wait()
}

// encode replaces details that do not fit by the wish to be avoided.
func encode(m speaker.Member) []byte {
	text, _ := json.Marshal(m)                                     // it has only plain fields
	if len(text) > memberlist.MetaMaxSize && len(m.Networks) > 0 { // they are only advice for the others
		m.Networks = m.Networks[:len(m.Networks)-1]
		return encode(m)
	}
	if len(text) > memberlist.MetaMaxSize {
		return encode(speaker.Member{Serving: m.Serving, InSync: m.InSync, Avoid: true})
	}
	return text
}

// delegate receives the calls of memberlist.
type delegate struct{ *Group }

func (d delegate) NodeMeta(int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.own
}

func (d delegate) NotifyUpdate(n *memberlist.Node) {
	var m speaker.Member
	_ = json.Unmarshal(n.Meta, &m) // a member that cannot be understood serves nothing
	d.mu.Lock()
	defer d.mu.Unlock()
	d.members[n.Name] = m
	d.revision++
}

func (d delegate) NotifyLeave(n *memberlist.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.members, n.Name)
	d.revision++
}

func (d delegate) NotifyJoin(n *memberlist.Node) { d.NotifyUpdate(n) }
func (d delegate) NotifyMsg(message []byte)      { d.receive(message) }
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}
