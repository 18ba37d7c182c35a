package cmd

import (
	"context"
	"errors"
	"net"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/version"
)

// logBatch is the number of access records in one message.
const logBatch = 256

// serveControl serves the agent or another proxy, until this proxy has retired.
func (p *proxy) serveControl(conn *net.UnixConn) {
	c := wire.NewConn(conn)
	defer c.Close()
	defer context.AfterFunc(p.active, func() { c.Close() })()
	defer p.agent.CompareAndSwap(c, nil)
	serial := p.controlConns.Add(1)
	reply := wire.Message{Hello: &wire.Hello{Protocol: wire.Protocol, PID: os.Getpid(), Version: version.String(), Build: p.build}}
	for c.Send(reply) == nil {
		m, err := c.Receive()
		reply = wire.Message{ID: m.ID}
		switch pods := p.pods.Load(); {
		case err != nil:
			return
		case m.Policy != nil:
			if !p.fromAgent(c, serial, func() { reply.Ack = p.apply(*m.Policy) }) {
				return
			}
		case m.ListNames && pods != nil:
			reply.Names = pods.List()
		case m.SendLog:
			p.sendLog(c.Send)
		case m.ListResolvers && pods != nil:
			reply.Resolvers = pods.Resolvers()
		case m.ListExpired && pods != nil:
			reply.Names = pods.Expired()
		case m.Trust != nil:
			if !p.whileActive(func() { p.setTrust(*m.Trust) }) {
				return
			}
			reply.Ack = ackOf(nil)
		case m.Clean != "":
			if !p.whileActive(func() { reply.Cleaned, err = p.clean(m.Clean) }) {
				return
			}
			reply.Ack = ackOf(err)
		case m.HandOver:
			if err := p.retire(conn); err != nil {
				p.log.Warn("a hand-over failed; this proxy goes on", "error", err)
			}
			return
		case m.Tunnel:
			p.whileActive(func() { _ = p.adoptTunnel(c) }) // the other proxy keeps it, and tries again
			return
		case m.Cut > 0:
			for range m.Cut {
				p.guard.Count(wire.DrainCut)
			}
		case m.Learn != nil:
			if hold := p.Learn(*m.Learn); hold != nil {
				hold()
			}
		}
		for _, a := range m.Log {
			p.guard.Log(a)
		}
	}
}

// fromAgent is whileActive for a policy. A proxy that was stuck may read the last policy of an abandoned
// connection after the first of the next one, and the agent would never send the newer one again.
func (p *proxy) fromAgent(c *wire.Conn, serial uint64, apply func()) bool {
	p.agentOrder.Lock()
	defer p.agentOrder.Unlock()
	if serial < p.agentSerial {
		return false
	}

	p.agentSerial = serial
	p.agent.Store(c)
	return p.whileActive(apply)
}

func ackOf(err error) *wire.Ack {
	if err != nil {
		return &wire.Ack{Error: err.Error()}
	}
	return &wire.Ack{}
}

func (p *proxy) apply(policy wire.Policy) *wire.Ack {
	p.applying.Lock()
	defer p.applying.Unlock()
	ack := &wire.Ack{Revision: policy.Revision}
	if err := p.guard.SetPolicy(policy); err != nil {
		p.log.Warn("refused a policy; the former one stays", "revision", policy.Revision, "error", err)
		if wrong, ok := errors.AsType[*l7.RuleError](err); ok {
			ack.Rule = wrong.Rule
		}
		ack.Error = err.Error()
		return ack
	}
	if err := p.setNamePolicy(policy); err != nil {
		ack.Error = err.Error()
	}
	return ack
}

// want implements podnames.Config.Want.
func (p *proxy) want(selectors []types.NameMatch) bool {
	if p.agent.Load() == nil {
		return time.Since(p.started) < reconnectTime // the next sweep asks again
	}
	select {
	case p.wants <- selectors:
		return true
	default:
		return false
	}
}

// report sends requests for numbers, access records and the status to the agent. While the
// agent is away, records stay in their queue.
func (p *proxy) report() {
	var told wire.Status
	var toldTo *wire.Conn
	logs, statuses := time.Tick(tick), time.Tick(time.Second)
	const maxEarly = 8 // sends between two ticks, so that a busy proxy still sends batches
	wantsTrust := p.wantsTrust
	for early := 0; ; {
		answered := p.guard.Answered()
		if early >= maxEarly {
			answered = nil
		}
		select {
		case <-p.active.Done():
			return
		case selectors := <-p.wants:
			if c := p.agent.Load(); c != nil {
				_ = c.Send(wire.Message{Want: selectors}) // the next sweep asks again
			}
		case <-wantsTrust:
			wantsTrust = nil // until the next tick
			if c := p.agent.Load(); c != nil {
				_ = c.Send(wire.Message{WantTrust: true}) // each new connection brings a Trust
			}
		case <-answered:
			early++
			if c := p.agent.Load(); c != nil {
				p.sendLog(c.Send)
			}
		case <-logs:
			early, wantsTrust = 0, p.wantsTrust
			if c := p.agent.Load(); c != nil {
				p.sendLog(c.Send)
			}
		case <-statuses:
			status := wire.Status{Connections: p.connections.Used(), Addresses: int(p.addresses.Load()), Problems: p.guard.Problems()}
			status.AcceptsAtOnce, _ = p.gateProblem.Load().(string)
			c := p.agent.Load()
			status.Reported = told.Reported
			if c != toldTo {
				status.Reported = told.Problems
			}
			if c != nil && (c != toldTo || !reflect.DeepEqual(status, told)) && c.Send(wire.Message{Status: &status}) == nil {
				told, toldTo = status, c
			}
		}
	}
}

// sendLog empties the queue of access records. After a failure it puts the rest back.
func (p *proxy) sendLog(send func(wire.Message) error) {
	failed := false
	for batch := range slices.Chunk(p.guard.TakeLog(), logBatch) {
		if failed = failed || send(wire.Message{Log: batch}) != nil; failed {
			for _, a := range batch {
				p.guard.Log(a)
			}
		}
	}
}
