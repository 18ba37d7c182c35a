package types

import (
	"fmt"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/types"
)

// Stage says to which tiers a line of a policy map belongs. A packet is judged in
// StageAll first. If a Pass decides there, it is judged again in the stage that the entry
// names.
type Stage uint8

// The stages. Each stage also has the defaults of the direction.
const (
	StageAll           Stage = iota // every tier
	StageBelowAdmin                 // asked after a Pass of the Admin tier
	StageBelowBaseline              // only the defaults
)

// Holds reports whether the stage contains the rules of a tier.
func (s Stage) Holds(t Tier) bool { return t >= TierAdmin+Tier(s) && s != StageBelowBaseline }

// Key is a line of a policy map: which peers, which direction, which
// destination ports. The zero Identity is the wildcard peer.
type Key struct {
	Identity  identity.NumericIdentity
	Direction Direction
	Stage     Stage
	Proto     types.Proto // ProtoAny: every protocol, then PortBits is 0
	Port      uint16      // host byte order; the low 16-PortBits bits are 0
	PortBits  uint8       // leading bits of Port that must match, 0 to 16; 0: every port
}

// String prints "ingress 1001 TCP/8080/12", with * for a wildcard and the stage
// behind, if it is not the first.
func (k Key) String() string {
	peer := "*"
	if k.Identity != 0 {
		peer = fmt.Sprint(uint32(k.Identity))
	}
	port := "*"
	if k.PortBits > 0 {
		port = fmt.Sprint(k.Port)
		if k.PortBits < 16 {
			port += fmt.Sprintf("/%d", k.PortBits)
		}
	}
	s := fmt.Sprintf("%s %s %s/%s", k.Direction, peer, k.Proto, port)
	if k.Stage != StageAll {
		s += fmt.Sprintf(" stage %d", k.Stage)
	}
	return s
}

// Precedence is the strength of an entry; the bigger one wins. Layout, highest
// bits first: 24 bits of inverted tier and priority, then 8 bits of class.
type Precedence uint32

// Classes in the low byte of a precedence: a deny beats every redirect, a
// redirect every allow, and anything a user wrote beats the default of the
// direction. Rules of the tiers Admin and Baseline are all of ClassOrdered, as
// there the order decides and not the verdict.
const (
	ClassDefault  = 0   // default deny or "not isolated"
	ClassImplicit = 1   // the local node
	ClassAllow    = 2   // allow
	ClassOrdered  = 2   // Accept, Deny and Pass of an ordered tier
	ClassRedirect = 3   // allow through a proxy
	ClassConflict = 254 // deny, because the redirects that match cannot be enforced
	ClassDeny     = 255 // deny
)

// MakePrecedence combines tier, priority (lower is stronger) and class.
func MakePrecedence(tier Tier, priority uint16, class uint8) Precedence {
	level := uint32(tier-TierAdmin)<<16 | uint32(priority)
	return Precedence((0xFFFFFF-level)<<8 | uint32(class))
}

// Class returns the class of a precedence.
func (p Precedence) Class() uint8 { return uint8(p) }

// WithClass returns the precedence of another class in the same tier and priority.
func (p Precedence) WithClass(class uint8) Precedence { return p&^0xFF | Precedence(class) }

// SameLevel reports whether both have the same tier and priority.
func (p Precedence) SameLevel(o Precedence) bool { return p>>8 == o>>8 }

// DefaultPrecedence is the precedence of a direction's default, the weakest of all.
// ImplicitPrecedence is that of the allow for the local node: stronger than every default
// and weaker than all rules of users, of every tier and priority.
const (
	DefaultPrecedence  Precedence = 0
	ImplicitPrecedence Precedence = ClassImplicit
)

// Entry is the value of a policy map for a key.
type Entry struct {
	Precedence Precedence
	// Rank breaks ties of Precedence: the lower rank wins. It is the position
	// of the rule among the subject's rules in the order of RuleRef.Compare.
	Rank    uint32
	Rule    RuleID
	Verdict Verdict
	Next    Stage   // for Pass: the stage that decides instead
	L7      L7SetID // of an Allow: the proxy judges each request by this set; 0: no proxy
}

// Beats reports whether e decides where both e and o match.
func (e Entry) Beats(o Entry) bool {
	if e.Precedence != o.Precedence {
		return e.Precedence > o.Precedence
	}
	return e.Rank < o.Rank
}

// Decision is the verdict of one direction and the entry that made it.
type Decision struct {
	Verdict Verdict
	Rule    RuleID
	Key     Key // the entry that decided
	Found   bool
	// L7 holds the set of the entry that decided, and that of the other plane; 0: none.
	L7 [2]L7SetID
}
