package tlsproxy

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

// judge gives the verdicts about one connection.
type judge struct {
	guard  *guard.Guard
	flow   *guard.Flow
	hello  wire.TLS
	unread error // why there is no hello

	mu      sync.Mutex
	allowed guard.Row // the last row under which relayed data passed
	// matched says that the name has matched at egress, so no DNS answer is needed any more. A
	// connection that passed only by audit mode or by a rule for all traffic may have lied.
	matched bool
}

func isOutside(id identity.NumericIdentity) bool {
	return id.Scope() == identity.ScopeLocal ||
		id == identity.ReservedWorld || id == identity.ReservedWorldIPv4 || id == identity.ReservedWorldIPv6
}

// passesAnything reports whether no hello, and no lack of one, can be denied now.
func (j *judge) passesAnything() bool {
	sides, err := j.flow.Rules()
	denies := func(s guard.Side) bool { return !s.Decide(l7.MatchTLS(l7.Hello{}, s.Sets[:]...).Decision) }
	return err == nil && !slices.ContainsFunc(sides, denies)
}

// decide returns the records of the directions, up to the first that denies.
func (j *judge) decide(sides []guard.Side) (records []wire.Access, passes bool) {
	for _, s := range sides {
		server := identity.NumericIdentity(s.Access.DestinationIdentity)
		hello := l7.Hello{
			ServerName: j.hello.ServerName,
			Encrypted:  j.hello.ECH,
			Outside:    isOutside(server) && !j.matched,
			LookedUp:   j.guard.LookedUp(server),
		}
		d := l7.MatchTLS(hello, s.Sets[:]...)
		j.matched = j.matched || (d.Mismatch == "" && !s.Access.Ingress)
		passes = s.Decide(d.Decision)

		s.Access.TLS = &j.hello
		switch {
		case d.Allowed:
		case l7.ParserOf(s.Sets[:]...) != types.ParserTLS:
			s.Access.Reason = "the connection is older than the HTTP or DNS rules of its port"
		case j.unread != nil:
			s.Access.Reason = j.unread.Error()
		default:
			s.Access.Reason = d.Mismatch
		}

		records = append(records, s.Access)
		if !passes {
			return records, false
		}
	}
	return records, true
}

// stillAllows judges again if the flow's rules have changed. Only packets of the client renew
// the row, so for data of the server it may be evicted, or name a released set, without harm.
func (j *judge) stillAllows(fromClient bool) bool {
	row, found := j.flow.Row()
	j.mu.Lock()
	defer j.mu.Unlock()
	if (found && row == j.allowed) || (!found && !fromClient) {
		return true
	}

	rules := j.flow.RulesNow
	if fromClient {
		rules = j.flow.Rules
	}
	sides, err := rules()
	if err != nil {
		return !fromClient && errors.Is(err, guard.ErrUnknownSet)
	}

	records, passes := j.decide(sides)
	if passes {
		j.allowed = row
	} else {
		j.log(records[len(records)-1:], nil)
	}
	return passes
}

// log reports the records; unreachable is the error of connecting to the server, if any.
func (j *judge) log(records []wire.Access, unreachable error) {
	for _, a := range records {
		a.Latency = time.Since(a.Time)
		if unreachable != nil {
			a.Reason = "the server cannot be reached: " + unreachable.Error()
		}
		j.guard.Log(a)
	}
}
