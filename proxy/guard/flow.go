package guard

import (
	"errors"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// setWait is the time for which a request waits for a set that the agent is about to send.
const setWait = 2 * time.Second

// ErrUnknownSet means that a flow names a set which the policy lacks.
var ErrUnknownSet = errors.New("the proxy has not received the rules of this connection")

// Tuple names a flow.
type Tuple struct {
	Client, Server netip.AddrPort
	UDP            bool
}

// Row is the kernel's knowledge of a flow.
type Row struct {
	ClientIdentity, ServerIdentity identity.NumericIdentity
	Egress, Ingress                End
	Denied                         bool
}

// End is the part of a Row for one direction.
type End struct {
	Sets     [2]types.L7SetID // 0: none
	Endpoint uint16
	Audit    bool
}

// Flow is one connection of a client. It is safe for concurrent use.
type Flow struct {
	Tuple
	guard *Guard
}

// Flow returns a new handle for a flow.
func (g *Guard) Flow(t Tuple) *Flow { return &Flow{Tuple: t, guard: g} }

// Side holds the rules of one direction for one request, and the record of that request.
type Side struct {
	Sets   [2]*l7.Set // an element may be nil
	Access wire.Access
	audit  bool
}

// Audits reports whether this end lets denied requests pass.
func (s *Side) Audits() bool { return s.audit }

// Decide writes a decision into the record, and reports whether the request passes.
func (s *Side) Decide(d l7.Decision) bool {
	switch {
	case d.Allowed:
		s.Access.Verdict, s.Access.Rule = wire.Forwarded, d.Rule
	case s.audit:
		s.Access.Verdict = wire.Audit
	default:
		s.Access.Verdict = wire.Denied
	}
	return d.Allowed || s.audit
}

// Rules returns the directions that have rules now, egress first. There is none if the
// policy has become a plain allow. Rules waits up to 2 seconds for an unknown set. After an
// error the request must be refused.
func (f *Flow) Rules() ([]Side, error) {
	var timeout <-chan time.Time
	for {
		replaced := f.guard.policy.Load().replaced
		sides, err := f.RulesNow()
		if errors.Is(err, ErrUnknownSet) {
			if timeout == nil {
				timeout = time.After(setWait)
			}
			select {
			case <-replaced:
				continue
			case <-timeout:
				f.guard.Count(wire.UnknownSet)
			}
		}
		return sides, err
	}
}

// RulesNow is Rules without the wait.
func (f *Flow) RulesNow() ([]Side, error) {
	row, found := f.guard.lookup(f.Tuple)
	if !found {
		f.guard.Count(wire.UnknownFlow)
		return nil, errors.New("the kernel has no record of this connection")
	}
	if row.Denied {
		return nil, errors.New("the policy no longer allows this connection")
	}
	p := f.guard.policy.Load()
	var sides []Side
	for direction, end := range []End{row.Egress, row.Ingress} {
		if end.Sets == [2]types.L7SetID{} {
			continue
		}
		s := Side{audit: end.Audit, Access: wire.Access{
			Time: time.Now(), Source: f.Client, Destination: f.Server, UDP: f.UDP,
			SourceIdentity: uint32(row.ClientIdentity), DestinationIdentity: uint32(row.ServerIdentity),
			Endpoint: end.Endpoint, Ingress: direction == 1, Verdict: wire.Error,
		}}
		for i, id := range end.Sets {
			if s.Sets[i] = p.compiled[id]; id != 0 && s.Sets[i] == nil {
				return nil, ErrUnknownSet
			}
		}
		if rules := p.Sets[end.Sets[0]].Rules; len(rules) > 0 {
			s.Access.Rule = rules[0].ID
		}
		sides = append(sides, s)
	}
	return sides, nil
}
