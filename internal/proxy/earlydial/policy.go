package earlydial

import (
	"net/netip"
	"sync"

	"github.com/weirnet/weir/internal/identity/peerkind"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/guard"
)

// remembered is the least number of allowed pairs that are kept.
const remembered = 16384

// pair is a client with a server. Its row changes with the rules.
type pair struct {
	client netip.Addr
	server netip.AddrPort
	row    guard.Row
}

// Policy is safe for concurrent use.
type Policy struct {
	Guard *guard.Guard

	mu            sync.Mutex
	recent, older map[pair]bool
}

// Allows reports whether the server may be dialled before the client's first request. It does not wait for unknown rules.
func (p *Policy) Allows(t guard.Tuple) bool {
	flow := p.Guard.Flow(t)
	row, found := flow.Row()
	inside := row.Egress.Sets[0] != 0 || peerkind.IsPod(row.ClientIdentity) || peerkind.IsNode(row.ClientIdentity)
	if !found || !inside {
		return false // forged SYNs from outside would become real connections
	}

	sides, err := flow.RulesNow()
	if err != nil {
		return false
	}

	sets := make([]*l7.Set, 0, 4)
	meant := true
	for i := range sides {
		s := &sides[i]
		sets = append(sets, s.Sets[:]...)
		meant = meant && (s.Access.Ingress || s.Audits() || l7.AllowsServer(p.Guard.LookedUp(row.ServerIdentity), s.Sets[:]...))
	}

	if l7.ParserOf(sets...) == types.ParserNone {
		return false
	}
	return meant || p.wasAllowed(pair{t.Client.Addr(), t.Server, row})
}

// NoteAllowed is for a connection with an allowed request, query or hello. The client's next ones to that server are dialled early.
func (p *Policy) NoteAllowed(t guard.Tuple) {
	if row, found := p.Guard.Flow(t).Row(); found && row.Egress.Sets[0] != 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.remember(pair{t.Client.Addr(), t.Server, row})
	}
}

func (p *Policy) wasAllowed(key pair) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.older[key] {
		p.remember(key)
	}
	return p.recent[key]
}

func (p *Policy) remember(key pair) {
	if p.recent == nil || len(p.recent) >= remembered {
		p.older = p.recent
		p.recent = map[pair]bool{}
	}
	p.recent[key] = true
}
