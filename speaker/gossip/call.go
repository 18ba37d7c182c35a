package gossip

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/speaker/neighbor"
)

const (
	askEvery = 500 * time.Millisecond
	// AnswerTime lets the others answer two questions, so one may get lost.
	AnswerTime = askEvery + 200*time.Millisecond
	// A message is forgotten after maxAge beats. They are counted, so that a stall of this process forgets nothing.
	maxAge = 6
	// A question goes by datagram to the nodes that have answered, and to this many others.
	maxStrangers = 16
)

// CallState is what a speaker tells the others, and the ways to them.
type CallState struct {
	speaker.Standing
	Trouble    string
	Claims     map[speaker.Claim]bool
	HoldsBack  bool // it does not announce an address that its plan gives to it
	FellSilent bool // it has just stopped answering ARP in favour of a rival

	Devices []neighbor.Device
	Nodes   map[string][]netip.Addr
}

// News is what the others have said lately.
type News struct {
	Rivals   []speaker.Rival     // sorted by node
	Troubles map[string][]string // the nodes that have each, sorted
	Silenced uint64              // grows when a node has fallen silent, whose clients then need an announcement
	Revision uint64              // grows when Silenced or Rivals change
}

// RollCall is one speaker's part in the roll call. One goroutine may use it, and any may call Receive.
type RollCall struct {
	node    string
	sealer  sealer
	wake    chan struct{}
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	send     func(netip.Addr, []byte)
	links    map[int]*neighbor.Channel // by the index of the device
	nodes    map[string][]netip.Addr
	standing speaker.Standing
	question *question // nil: it does not ask
	parts    []part    // of its answer; nil: it knows nothing yet
	silences uint64    // of this node
	serial   uint64    // of the last question

	askers   map[string]*asker
	rivals   map[string]*rival
	silenced uint64
	revision uint64
}

type asker struct {
	question
	age int
}

type rival struct {
	speaker.Rival // its last whole answer; without Node: there is none
	age           int
	serial        uint64         // of the answer that is arriving
	parts         map[int][]byte // of that one
}

// NewRollCall returns a RollCall that neither asks nor answers before Start and Update.
func NewRollCall(node, key string) *RollCall {
	return &RollCall{
		node:   node,
		sealer: newSealer(key),
		wake:   make(chan struct{}, 1),
		serial: rand.Uint64N(1 << 52), // so that no answer to a former speaker counts
		askers: map[string]*asker{},
		rivals: map[string]*rival{},
	}
}

// Start takes the function that sends a datagram to a node's speaker.
func (c *RollCall) Start(send func(netip.Addr, []byte)) {
	c.mu.Lock()
	c.send = send
	c.mu.Unlock()

	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	c.running.Go(func() {
		beats := time.NewTicker(askEvery)
		defer beats.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-c.wake:
			case <-beats.C:
				c.forget()
			}
			c.ask()
		}
	})
}

// Update replaces the state. An error names a device on which the speaker cannot listen.
func (c *RollCall) Update(s CallState) error {
	parts := split(s.Claims)
	err := c.listenOn(s.Devices)

	c.mu.Lock()
	defer c.mu.Unlock()
	if s.FellSilent {
		c.silences++
	}
	c.nodes = s.Nodes
	c.standing = s.Standing
	c.parts = parts

	if s.Best() && !s.HoldsBack {
		c.question = nil
		clear(c.rivals) // no question would renew them
		return err
	}

	q := question{Trouble: s.Trouble, Equals: s.HoldsBack || !s.Company, Silenced: c.silences}
	if c.question == nil || *c.question != q {
		wait.Signal(c.wake)
	}
	c.question = &q
	return err
}

func (c *RollCall) listenOn(devices []neighbor.Device) (failed error) {
	former := c.links // only this goroutine writes them
	links := map[int]*neighbor.Channel{}
	for _, d := range devices {
		l := cmp.Or(links[d.Index], former[d.Index])
		if l == nil {
			var err error
			if l, err = neighbor.OpenChannel(d, c.receiveFrame); err != nil {
				failed = fmt.Errorf("listen on %s: %w", d.Name, err)
				continue
			}
		}
		links[d.Index] = l
	}

	c.mu.Lock()
	c.links = links
	c.mu.Unlock()

	for index, l := range former {
		if links[index] == nil {
			l.Close()
		}
	}
	return failed
}

func (c *RollCall) ask() {
	c.mu.Lock()
	if c.question == nil {
		c.mu.Unlock()
		return
	}
	c.serial++
	sealed := c.sealer.seal(message{Node: c.node, Serial: c.serial, Standing: c.standing, Question: c.question})
	links, targets := c.links, c.targets()
	c.mu.Unlock()

	for _, l := range links {
		l.Broadcast(sealed)
	}
	for _, addr := range targets {
		c.send(addr, sealed)
	}
}

// targets returns the addresses that get a question by datagram. The order of a map chooses other strangers each time.
func (c *RollCall) targets() (out []netip.Addr) {
	strangers := 0
	for node, addrs := range c.nodes {
		switch {
		case node == c.node || len(addrs) == 0:
		case c.rivals[node] != nil:
			out = append(out, addrs[0])
		case strangers < maxStrangers:
			out = append(out, addrs[0])
			strangers++
		}
	}
	return out
}

func (c *RollCall) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()

	for node, a := range c.askers {
		a.age++
		if a.age > maxAge {
			delete(c.askers, node)
		}
	}
	for node, r := range c.rivals {
		r.age++
		if r.age > maxAge {
			delete(c.rivals, node)
			c.revision++
		}
	}
}

// Receive takes a datagram of another speaker.
func (c *RollCall) Receive(sealed []byte) {
	from, answer := c.handle(sealed)

	c.mu.Lock()
	addrs, send := c.nodes[from], c.send
	c.mu.Unlock()
	if len(addrs) == 0 {
		return
	}
	for _, part := range answer {
		send(addrs[0], part)
	}
}

func (c *RollCall) receiveFrame(sealed []byte) [][]byte {
	_, answer := c.handle(sealed)
	return answer
}

// handle returns the sender of a message, and the parts of the answer to it.
func (c *RollCall) handle(sealed []byte) (from string, answer [][]byte) {
	m, ok := c.sealer.open(sealed)
	if !ok || m.Node == c.node { // two of its devices may share a link
		return "", nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case m.Question != nil:
		return m.Node, c.takeQuestion(m)
	case m.Answer != nil:
		c.takeAnswer(m)
	}
	return m.Node, nil
}

func (c *RollCall) takeQuestion(m message) (answer [][]byte) {
	former := cmp.Or(c.askers[m.Node], &asker{})
	if m.Question.Silenced != former.Silenced {
		c.silenced++
		c.revision++
	}
	c.askers[m.Node] = &asker{question: *m.Question}

	better := (c.standing.Current && !m.Current) || (c.standing.Company && !m.Company)
	if !better && !m.Question.Equals {
		return nil
	}
	for _, p := range c.parts {
		answer = append(answer, c.sealer.seal(message{Node: c.node, Serial: m.Serial, Standing: c.standing, Answer: &p}))
	}
	return answer
}

func (c *RollCall) takeAnswer(m message) {
	recent := m.Serial <= c.serial && c.serial-m.Serial < maxAge
	if c.question == nil || !recent || m.Answer.Index < 0 || m.Answer.Index >= m.Answer.Count {
		return
	}

	r := cmp.Or(c.rivals[m.Node], &rival{})
	c.rivals[m.Node] = r
	if m.Serial < r.serial {
		return
	}
	if m.Serial > r.serial || r.parts == nil {
		r.serial = m.Serial
		r.parts = map[int][]byte{}
	}
	r.parts[m.Answer.Index] = m.Answer.Claims
	if len(r.parts) < m.Answer.Count {
		return
	}

	whole := speaker.Rival{Node: m.Node, Standing: m.Standing}
	for i := range m.Answer.Count {
		whole.Claims = append(whole.Claims, unpack(r.parts[i])...)
	}
	if r.Node == "" || whole.Standing != r.Standing || !slices.Equal(whole.Claims, r.Claims) {
		c.revision++
	}
	r.Rival = whole
	r.age = 0
	r.parts = nil
}

// Revision is that of News.
func (c *RollCall) Revision() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.revision
}

// News returns what the others have said lately.
func (c *RollCall) News() News {
	c.mu.Lock()
	defer c.mu.Unlock()

	news := News{Troubles: map[string][]string{}, Silenced: c.silenced, Revision: c.revision}
	for _, node := range slices.Sorted(maps.Keys(c.rivals)) {
		if r := c.rivals[node]; r.Node != "" {
			news.Rivals = append(news.Rivals, r.Rival)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(c.askers)) {
		if trouble := c.askers[node].Trouble; trouble != "" {
			news.Troubles[trouble] = append(news.Troubles[trouble], node)
		}
	}
	return news
}

// Close stops the questions, and the answers on the links.
func (c *RollCall) Close() {
	c.stop()
	c.running.Wait()
	_ = c.listenOn(nil) // it opens nothing
}
