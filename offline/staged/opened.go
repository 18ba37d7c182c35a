package staged

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// restrictions are what the enforced policies do to recorded connections.
type restrictions struct {
	denied  []*traffic.Connection
	limited []*traffic.Connection // to some requests

	audited map[*traffic.Connection]bool // only audit mode lets them pass
}

// liftedWarnings names the restrictions that the staged policies end. Rules add up, so a new policy can undo one that stays in force.
func (q Check) liftedWarnings(today restrictions) (warnings []string, err error) {
	opened, err := q.allowedAmong(today.denied, func(replay.Verdict, end) bool { return false })
	if err != nil {
		return nil, err
	}
	if len(opened) > 0 {
		warnings = append(warnings, "the files allow what is denied today: "+target.Some(opened))
	}

	unlimited, err := q.allowedAmong(today.limited, limitsRequests)
	if len(unlimited) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("the files allow every request of %s, which HTTP, DNS or TLS rules limit today", target.Some(unlimited)))
	}
	return warnings, err
}

// allowedAmong names the connections that the staged policies allow, unless the exception holds at one of their ends.
func (q Check) allowedAmong(all []*traffic.Connection, except func(replay.Verdict, end) bool) ([]string, error) {
	names := map[string]bool{}
	_, err := Judge(all, q.Staged, func(c *traffic.Connection, v replay.Verdict) {
		if v.Unjudged != nil || v.Verdict != types.Allow {
			return
		}
		if !slices.ContainsFunc(endsOf(c, v), func(e end) bool { return except(v, e) }) {
			names[c.String()] = true
		}
	})
	return slices.Sorted(maps.Keys(names)), err
}
