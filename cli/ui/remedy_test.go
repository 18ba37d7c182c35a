package ui

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
)

// The agent cannot judge these flows again. The tests of FolderView have those that it can.
func TestARecordedDenialGetsAPolicyOrTheReasonForNone(t *testing.T) {
	const namespace = "k8s:io.kubernetes.pod.namespace=t"
	for want, change := range map[string]func(*gen.Event){
		`app: web\n  enableDefaultDeny.*192.0.2.1/32`: func(*gen.Event) {},
		`matchName: a.test.*through a DNS rule`:       func(e *gen.Event) { e.Destination.Names = []string{"a.test"} },
		`enableDefaultDeny.*has no labels`:            func(e *gen.Event) { e.Source.Labels = []string{namespace} },
		`the destination was not asked`:               func(e *gen.Event) { e.Destination = e.Source; e.Destination.Port = 80 },
		`dns:\s+- matchName: b.test`: func(e *gen.Event) {
			e.Type, e.Rule.Kind, e.Destination.Port, e.L7 = gen.EventL7, gen.RulePolicy, 53, gen.FlowRequest{Protocol: "DNS", Query: "b.test"}
		},
		`^{ \[At egress, .*dns-min-ttl`:       func(e *gen.Event) { e.Destination.AnswerExpired = time.Now() },
		`^{ \[At egress, .*host policy`:       func(e *gen.Event) { e.Source.Labels = []string{"reserved:host"} },
		`^{ \[At egress, the deny rule`:       func(e *gen.Event) { e.Rule.Kind = gen.RulePolicy },
		`^{ \[At egress, .*the tier Baseline`: func(e *gen.Event) { e.Rule.Kind, e.Rule.Policy.Kind = gen.RulePolicy, "ClusterNetworkPolicy" },
		`^{ \[\] \[\] \[\]}`:                  func(e *gen.Event) { e.Reason = "invalid-packet" },
	} {
		e := gen.Event{Type: gen.EventDrop, Reason: "policy-default-deny", Direction: gen.DirectionEgress, Proto: "TCP", Rule: gen.Rule{Kind: gen.RuleDefaultDeny},
			Source:      gen.EventPeer{IP: "10.0.0.1", Pod: "t/web", Labels: []string{namespace, "k8s:app=web", "k8s:helm.sh/chart=web-1"}},
			Destination: gen.EventPeer{IP: "192.0.2.1", Port: 443}}
		change(&e)
		text, err := json.Marshal(e)
		require.NoError(t, err)
		r, err := RemedyFor(&flowv1.ExplainResponse{Event: string(text)}, suggest.Surroundings{})
		require.NoError(t, err)
		require.Regexp(t, "(?s)"+want, fmt.Sprint(r))
	}
}
