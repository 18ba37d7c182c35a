package guard

import (
	"net/netip"
	"sync"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
)

// remembered is the least number of allowed pairs that are kept.
const remembered = 16384

// pair is a client with a server. Its row changes with the rules.
type pair struct {
	client netip.Addr
	server netip.AddrPort
	row    Row
}

// EarlyDial is safe for concurrent use.
type EarlyDial struct {
	Guard *Guard

	mu            sync.Mutex
	recent, older map[pair]bool
}

// Allows reports whether the server may be dialled before the client's first request. It does not wait for unknown rules.
func (p *EarlyDial) Allows(t Tuple) bool {
	flow := p.Guard.Flow(t)
	row, found := flow.Row()
	inside := row.Egress.Sets[0] != 0 || identity.IsPod(row.ClientIdentity) || identity.IsNode(row.ClientIdentity)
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
func (p *EarlyDial) NoteAllowed(t Tuple) {
	if row, found := p.Guard.Flow(t).Row(); found && row.Egress.Sets[0] != 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.remember(pair{t.Client.Addr(), t.Server, row})
	}
}

func (p *EarlyDial) wasAllowed(key pair) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.older[key] {
		p.remember(key)
	}
	return p.recent[key]
}

func (p *EarlyDial) remember(key pair) {
	if p.recent == nil || len(p.recent) >= remembered {
		p.older = p.recent
		p.recent = map[pair]bool{}
	}
	p.recent[key] = true
}
