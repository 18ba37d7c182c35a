package traffic

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/history"
)

// JoinChosen is Join for some of the rows. A denied outside address counts under its names too, if the same workload
// has any for it, because a rule for the name is what mends the denial.
func JoinChosen(rows []*history.Row, chosen func(*history.Row) bool) []*Connection {
	rows = history.WithPodsRecognised(rows)
	named := namedEnds(rows)

	var own []*history.Row
	for _, r := range rows {
		if !chosen(r) {
			continue
		}

		if to := named[lookupOf(r)]; to != nil && r.To.Prefix.IsSingleIP() {
			r = new(*r)
			r.To = to
		}
		own = append(own, r)
	}
	return Join(own)
}

// lookup is an address that a client may have got for a name.
type lookup struct {
	client *history.End
	addr   netip.Addr
}

func lookupOf(r *history.Row) lookup { return lookup{r.From, r.Example.ToAddr} }

func namedEnds(rows []*history.Row) map[lookup]*history.End {
	named := map[lookup]*history.End{}
	for _, r := range rows {
		if r.To.Names == nil {
			continue
		}
		if at := lookupOf(r); named[at] == nil || slices.Compare(r.To.Names, named[at].Names) < 0 {
			named[at] = r.To
		}
	}
	return named
}
