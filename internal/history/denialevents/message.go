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

const callsInMessage = 3

// message describes the denials of one client.
func message(denials []opendenials.Denial) string {
	var calls []string
	for _, d := range denials {
		calls = append(calls, describeCall(d.Row))
	}

	// Equal texts count once, so their number does not tell how many workloads another namespace has.
	slices.Sort(calls)
	calls = slices.Compact(calls)

	return fmt.Sprintf("Network policy denies calls to %s. To allow them, review and apply the output of: %s",
		spell.FirstFew(calls, callsInMessage), denials[0].AllowCommand("--live"))
}

func describeCall(r *history.Row) string {
	_, server := r.Names()
	switch namespace := r.To.Namespace(); {
	case podname.Peer(r.Example.ToPod) != "":
		server = "another cluster"
	case namespace != "" && namespace != r.From.Namespace():
		server = "another namespace"
	}

	text := server + " on " + r.Ports()
	if q := r.Request; q.Protocol != "" {
		text += " (" + strings.TrimSpace(cmp.Or(q.Method, q.Protocol)+" "+q.Name) + ")"
	}
	return spell.Printable(text)
}
