package history

import (
	"cmp"
	"math"
	"runtime/debug"
	"slices"
)

// What the parts of a set take of the heap, with their places in its maps.
const (
	bytesPerRow  = 380
	bytesPerEnd  = 230
	bytesPerText = 24 // beside its characters
)

// MemoryShare returns the bytes that a table may take: a quarter of the Go runtime's memory limit, or 0 if there is none.
// The rest is for the program, for trimming and answering, and for garbage.
// That limit is GOMEMLIMIT, or in an agent three quarters of what the BPF maps leave of the cgroup's limit.
func MemoryShare() int {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt {
		return max(1, int(limit/4))
	}
	return 0
}

// bytes estimates the memory of a row. It leaves out the ends and the texts of the example, which rows share.
func (r *Row) bytes() int { return bytesPerRow + len(r.Request.Name) + len(r.Request.Path) }

func (e *End) bytes() int {
	sum := bytesPerEnd + len(e.Workload)
	for _, list := range [][]string{e.Labels, e.Omitted, e.Names} {
		for _, text := range list {
			sum += bytesPerText + len(text)
		}
	}
	return sum
}

func bytesOf(rows []*Row) (sum int) {
	counted := map[*End]bool{}
	for _, r := range rows {
		sum += r.bytes()
		for _, e := range []*End{r.From, r.To} {
			if !counted[e] {
				counted[e] = true
				sum += e.bytes()
			}
		}
	}
	return sum
}

// room is what some rows may take.
type room struct{ rows, bytes int }

// holds returns how many of the rows fit, if those have the average size.
func (r room) holds(rows []*Row) int {
	n := min(len(rows), r.rows)
	if size := bytesOf(rows); size > r.bytes {
		n = min(n, int(int64(len(rows))*int64(r.bytes)/int64(size)))
	}
	return n
}

func (r room) excess(rows []*Row) int { return len(rows) - r.holds(rows) }

func (r room) without(rows []*Row) room {
	return room{r.rows - len(rows), max(0, r.bytes-bytesOf(rows))}
}

// fit first merges the runs of a workload, then widens, and drops rows only if that is not enough.
func (t *Table) fit(rows []*Row, free room) []*Row {
	if free.excess(rows) == 0 {
		return rows
	}

	rows = mergeRuns(rows)
	if widened := t.widenLargest(rows, free); free.excess(widened) == 0 {
		return widened
	}

	// Each rank is widened only for its own sake, so a flood of Jobs leaves the rows of lasting workloads exact.
	var kept []*Row
	for _, rank := range byRank(rows) {
		rank = t.widenLargest(rank, free)
		// The oldest rows come first, so the largest namespaces and workloads lose their newest ones.
		slices.SortStableFunc(rank, func(a, b *Row) int { return a.First.Compare(b.First) })
		fitting := shareRoom(rank, free.holds(rank), namespaceOf, workloadOf)

		t.dropped += uint64(len(rank) - len(fitting))
		free = free.without(fitting)
		kept = append(kept, fitting...)
	}
	return kept
}

// fitDenied has no ranks, and keeps the newest rows. The denial that matters most is the fresh one of a new workload,
// and neither a scan nor last month's denials may leave it without room.
func (t *Table) fitDenied(rows []*Row, free room) []*Row {
	if free.excess(rows) == 0 {
		return rows
	}

	rows = t.widenLargest(mergeRuns(rows), free)
	slices.SortStableFunc(rows, func(a, b *Row) int { return b.Last.Compare(a.Last) })

	kept := shareRoom(rows, free.holds(rows), namespaceOf, workloadOf, (*Row).Caller)
	t.dropped += uint64(len(rows) - len(kept))
	return kept
}

// widenLargest widens the workloads with the most rows further, until the rows fit. Their limits shrink to an eighth.
func (t *Table) widenLargest(rows []*Row, free room) []*Row {
	excess := free.excess(rows)
	if excess == 0 {
		return rows
	}

	workloads := groupBy(rows, workloadOf)
	for i := len(workloads) - 1; i >= 0 && excess > 0; i-- {
		fewer := t.widen(workloads[i], 8)
		excess -= len(workloads[i]) - len(fewer)
		workloads[i] = fewer
	}
	return slices.Concat(workloads...)
}

// shareRoom gives each owner an equal part of the places, and what it leaves to the larger ones. Each keeps its first rows.
// If not even each owner can have a place, the first rows stay, whoever owns them.
func shareRoom(rows []*Row, places int, owners ...func(*Row) string) (kept []*Row) {
	if len(rows) <= places || len(owners) == 0 {
		return rows[:min(len(rows), places)]
	}

	groups := groupBy(rows, owners[0])
	if len(groups) > places {
		return rows[:places]
	}
	for i, group := range groups {
		left := len(groups) - i
		kept = append(kept, shareRoom(group, (places-len(kept)+left-1)/left, owners[1:]...)...)
	}
	return kept
}

// A row counts for its client, or for the server if the client is no pod.
func namespaceOf(r *Row) string { return cmp.Or(r.From.Namespace(), r.To.Namespace()) }

func workloadOf(r *Row) string {
	if namespace := r.From.Namespace(); namespace != "" {
		return namespace + "/" + r.From.Workload
	}
	return r.To.Namespace() + "/" + r.To.Workload
}
