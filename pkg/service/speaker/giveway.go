package speaker

import (
	"cmp"
	"net/netip"
	"time"
)

// Health is what a speaker knows about its own node. The zero value is a healthy node.
type Health struct {
	AgentDead     bool // it has stopped renewing its file
	AgentOutdated bool // it says that it cannot read the API server
	NoAPI         bool // the speaker cannot read it
	Unplugged     bool // the device with the Node's address is down

	Alone bool // the gossip has none of the expected speakers
	// Unconfirmed says that a speaker has vanished since the last answer of the API server.
	// Until the next answer, the node cannot tell which of the two was cut off.
	Unconfirmed bool
}

// Trouble says why the node may attract clients that it cannot serve; empty: it knows no reason.
func (h Health) Trouble() string {
	switch {
	case h.Unplugged:
		return "the link with the Node's address is down"
	case h.NoAPI:
		return "the speaker cannot read the API server"
	case h.AgentDead:
		return "the agent does not run"
	case h.AgentOutdated:
		return "the agent cannot read the API server"
	}
	return ""
}

// Standing is what speakers compare when several of them announce an address.
type Standing struct {
	Current bool `json:"current,omitempty"` // its kernel has the present backends
	Company bool `json:"company,omitempty"` // it reaches other nodes
}

// Standing sums the health up for other speakers.
func (h Health) Standing() Standing {
	return Standing{
		Current: h.Trouble() == "" && !h.Unconfirmed,
		Company: !h.Alone && !h.Unplugged,
	}
}

// Best reports whether no other node can stand better.
func (s Standing) Best() bool { return s.Current && s.Company }

// rank orders the standings. With L2, company counts most: a control plane whose cable is pulled still
// reads its own API server, but reaches no backend. BGP needs no gossip, so its lack says nothing there.
func (s Standing) rank(bgp bool) (rank int) {
	if s.Company && !bgp {
		rank += 2
	}
	if s.Current {
		rank++
	}
	return rank
}

// Claim is an address that a node announces by L2 or by BGP.
type Claim struct {
	Addr netip.Addr
	BGP  bool
}

// Rival is another speaker that has just said what it announces.
type Rival struct {
	Node string
	Standing
	Claims []Claim
}

// BestRivals returns the rival with the best standing for each claim.
func BestRivals(all []Rival) map[Claim]*Rival {
	best := map[Claim]*Rival{}
	for i, rival := range all {
		for _, c := range rival.Claims {
			if former := best[c]; former == nil || rival.rank(c.BGP) > former.rank(c.BGP) {
				best[c] = &all[i]
			}
		}
	}
	return best
}

// Decision says what a node does about an address that its plan gives to it.
type Decision string

// The decisions.
const (
	Announce Decision = "announce"
	Ask      Decision = "ask" // the others first
	GiveWay  Decision = "give way"
)

// Situation is all that the decision about one address depends on.
type Situation struct {
	Node string
	Health
	Overdue bool // the node has long been behind a current one; see Lag

	BGP   bool
	Held  bool   // the node announces the address so far
	Asked bool   // the others have had time to answer
	Rival *Rival // the best other node that announces it; nil: none has said so
}

// Decide lets a node give way only to a rival that announces the address. Silence is no evidence,
// so an outage that hits all nodes, or a closed port, withdraws nothing.
func (s Situation) Decide() Decision {
	own := s.Standing()
	lead := -1 // of the rival
	if s.Rival != nil {
		lead = cmp.Compare(s.Rival.rank(s.BGP), own.rank(s.BGP))
	}

	switch {
	case s.BGP && own.Current: // routers share an address among all its nodes
		return Announce
	case !s.Held && lead >= 0: // an address is taken only from a node that stands worse
		return GiveWay
	case !s.Held && !s.Asked && !own.Best():
		return Ask
	case lead == 0 && s.Alone && !s.BGP && s.Rival.Node < s.Node: // both answer, and no gossip lets the hash choose
		return GiveWay
	case lead <= 0:
		return Announce
	case s.BGP && !s.Overdue && !s.Unplugged: // a withdrawal breaks connections, and the agent may only be restarting
		return Announce
	}
	return GiveWay
}

// Lag measures how long a speaker has been behind another. An outage that hits all does not count,
// because they notice it at different times, and addresses would move for nothing.
type Lag struct {
	// Inherited says that the former speaker of this node was overdue. This one then is too, unless it
	// catches up or hears of no current node in its first seconds.
	Inherited bool

	begun, since time.Time
}

// TooLong reports whether the speaker should give its addresses up.
func (l *Lag) TooLong(now time.Time, inSync, otherInSync bool) bool {
	const settleTime = 5 * time.Second
	if l.begun.IsZero() {
		l.begun, l.since = now, now
	}

	if inSync || !otherInSync {
		l.since = now
	}
	if inSync || (!otherInSync && now.Sub(l.begun) > settleTime) {
		l.Inherited = false
	}
	return l.Inherited || now.Sub(l.since) > time.Minute
}
