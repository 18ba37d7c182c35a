package denialevents

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/history/opendenials"
	"github.com/weirnet/weir/internal/mesh/podname"
	"github.com/weirnet/weir/pkg/spell"
)

const callsInMessage = 5

// forOneMessage returns the denials of a client that one Event can tell. The others wait for the next.
// Equal texts count once, so their number does not tell how many workloads another namespace has.
func forOneMessage(denials []opendenials.Denial) (told []opendenials.Denial) {
	isTold := map[string]bool{}
	for _, d := range denials {
		if text := describeCall(d.Row); !isTold[text] && len(told) < callsInMessage {
			isTold[text] = true
			told = append(told, d)
		}
	}
	return told
}

// message describes some denials of one client, and gives the command that allows just these.
func message(denials []opendenials.Denial) string {
	var texts, calls []string
	for _, d := range denials {
		texts = append(texts, describeCall(d.Row))
		if hiddenServer(d.Row) != "" {
			calls = append(calls, d.CallKey())
		} else {
			calls = append(calls, d.CallName())
		}
	}
	slices.Sort(texts)

	return fmt.Sprintf("Network policy denies calls to %s. To allow them, review and apply the output of: %s",
		strings.Join(texts, ", "), denials[0].AllowCommand("--live", calls...))
}

// hiddenServer returns what stands for a server that the client's team may not learn of; empty: it may.
func hiddenServer(r *history.Row) string {
	switch namespace := r.To.Namespace(); {
	case podname.Peer(r.Example.ToPod) != "":
		return "another cluster"
	case namespace != "" && namespace != r.From.Namespace():
		return "another namespace"
	}
	return ""
}

func describeCall(r *history.Row) string {
	_, server := r.Names()
	text := cmp.Or(hiddenServer(r), server) + " on " + r.Ports()
	if q := r.Request; q.Protocol != "" {
		text += " (" + strings.TrimSpace(cmp.Or(q.Method, q.Protocol)+" "+q.Name) + ")"
	}
	if r.BySwitch() {
		text += " (let through by the emergency switch)"
	}
	return spell.Printable(text)
}
