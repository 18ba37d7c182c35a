package staged

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/spell"
)

// UnseenByEngine returns a warning about the calls from nodes and from outside that have passed before, and that the engine's
// policies deny now. No agent watches such a client, so its blocked attempts leave no row.
func UnseenByEngine(record *history.Record, s simulate.Sketch, namespace string) ([]string, error) {
	earlier := traffic.JoinChosen(record.Rows(), func(r *history.Row) bool {
		isChosen := namespace == "" || r.To.Namespace() == namespace
		return isChosen && r.From.Namespace() == "" && !r.From.IsUnknownPod() && r.Outcome != history.Denied
	})

	named := map[string]bool{}
	err := EngineJudge(earlier, s, func(c *traffic.Connection, v replay.Verdict) {
		// An open connection outlasts a new policy. A new one shows that the engine lets the call pass.
		passesStill := !c.Open && record.Until.Sub(c.Last) <= sameAttempt
		if ends := BlockingEnds(v); len(ends) > 0 && !passesStill {
			named[fmt.Sprintf("%s from %s (%s)", c, c.Example.FromAddr, policyOf(ends[0]))] = true
		}
	})
	if err != nil || len(named) == 0 {
		return nil, err
	}

	list := spell.FirstFew(slices.Sorted(maps.Keys(named)), callsInWarning)
	return []string{s.Engine.Name + " may block these earlier calls now, which Weir would not see: " + list +
		"; allow their addresses there by ipBlock"}, nil
}
