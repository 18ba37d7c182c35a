package conditions

import (
	"strings"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
)

// parserConflicts names the rules behind the lines that deny because rules with different parsers meet.
func parserConflicts(answer repository.Resolved, x *policy.Index) (out []health.Warning) {
	if answer.Policy.Egress.Conflict == nil && answer.Policy.Ingress.Conflict == nil {
		return nil
	}
	seen := map[string]bool{}
	for k, e := range answer.State {
		if e.Precedence.Class() != types.ClassConflict || e.Verdict != types.Deny {
			continue
		}
		var rules []string
		for _, m := range answer.Policy.Matching(nil, x, k.Direction, k.Identity, 0, k.Proto, k.Port) {
			if m.Entry.Precedence.Class() == types.ClassRedirect {
				rules = append(rules, m.Ref.String())
			}
		}
		if text := strings.Join(rules, " and "); len(rules) > 1 && !seen[text] {
			seen[text] = true
			out = append(out, health.Warning{Subject: text, Breaks: health.BreaksPods, Text: "connections are denied, because rules for two of HTTP, DNS and TLS match the same peer and port: " + text,
				Next: "give the rules different ports or peers; weir policy lint shows them"})
		}
	}
	return out
}
