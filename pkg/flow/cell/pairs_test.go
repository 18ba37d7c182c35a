package cell

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// In a script, e and i allow a packet at egress and ingress, and E and I drop it. The digit is
// the packet's port, "." a pause, and "!" the flag Overruled.
func TestOnlyTheVerdictOfADroppedPacketIsOverruled(t *testing.T) {
	for name, c := range map[string][2]string{
		"both ends allow":                     {"e1 i1", "e1 i1"},
		"the source denies":                   {"i1 E1", "i1! E1!"},
		"the destination denies":              {"e1 I1", "e1! I1!"},
		"two CPUs write at once":              {"e1 e2 i2 I1", "e1! e2 i2 I1!"},
		"an allowed flow is cut":              {"e1 i1 E1", "e1 i1 E1"},
		"flows wait behind a single verdict":  {"e1 E2", ""},
		"the other end is quiet, then denies": {"e1 E2 . I1", "e1 E2 I1"},
		"a full queue does not wait":          {"e1" + strings.Repeat(" E2", maxQueued), "e1" + strings.Repeat(" E2", maxQueued)},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			p := &pairs{put: func(f flow.Flow) {
				got = append(got, fmt.Sprintf("%c%c%s", f.Rule, f.Source.Port, map[bool]string{true: "!"}[f.Flags.Has(flow.Overruled)]))
			}}
			for word := range strings.FieldsSeq(c[0]) {
				if word == "." {
					time.Sleep(3 * pairWait)
					continue
				}
				end := flow.Peer{End: &flow.End{Endpoint: 1}, Port: uint16(word[1])}
				f := flow.Flow{Time: time.Now(), Type: flow.Verdict, Verdict: policytypes.Allow, Direction: policytypes.Ingress, Source: end, Destination: end, Rule: policytypes.RuleID(word[0])}
				if strings.ContainsAny(word, "eE") {
					f.Direction = policytypes.Egress
				}
				if strings.ContainsAny(word, "EI") {
					f.Type, f.Verdict, f.Reason = flow.Drop, policytypes.Deny, drop.Policy
				}
				p.add(&f)
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			require.Equal(t, c[1], strings.Join(got, " "), name)
		})
	}
}
