package drop

import (
	"fmt"
)

// Reason says why a packet was dropped, as in enum drop_reason of bpf/lib/drop_reasons.h.
// The zero value, Forwarded, means that it was not dropped.
type Reason uint8

const (
	// Forwarded counts packets that passed.
	Forwarded Reason = 0
	// EventLost is no drop: it counts events that found no room in the ring.
	EventLost Reason = 255
	// EventLeftOut is no drop: it counts events beyond an endpoint's share of the ring.
	EventLeftOut Reason = 254
)

// text is the name and the explanation of a reason.
type text struct{ name, cause, advice string }

// String prints the short name, or "reason 17" for a number that is not known.
func (r Reason) String() string {
	switch r {
	case Forwarded:
		return "forwarded"
	case EventLost:
		return "event-lost"
	case EventLeftOut:
		return "event-left-out"
	}
	if t, ok := texts[r]; ok {
		return t.name
	}
	return fmt.Sprintf("reason %d", uint8(r))
}

// Explain says what happened and what to try next.
func (r Reason) Explain() string {
	cause, advice := r.CauseAndAdvice()
	if advice == "" {
		return cause + "."
	}
	return cause + ". " + advice
}

// CauseAndAdvice returns the two parts of Explain. The cause is one sentence without its full stop.
func (r Reason) CauseAndAdvice() (cause, advice string) {
	switch r {
	case Forwarded:
		return "The packet passed", ""
	case EventLost:
		return "The event ring was full, so a verdict or drop was counted but not reported", "Raise event-buffer or lower the number of new connections."
	case EventLeftOut:
		return "An endpoint had more drops or new connections than its share of the event ring, so this one was counted but not reported", "`weir monitor` names the endpoint."
	}
	if t, ok := texts[r]; ok {
		return t.cause, t.advice
	}
	return "This version does not know the number", "Compare the versions of agent and command with `weir version`."
}

// IsPolicy reports whether a policy decided. The event then has a rule number.
func (r Reason) IsPolicy() bool { return r == Policy || r == PolicyDeny }
