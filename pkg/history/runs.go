package history

import (
	"hash/maphash"
	"slices"
	"strings"
	"time"
)

// keptRuns is how many runs of a workload keep their own rows in a full table. They show which of its labels change.
const keptRuns = 4

// The ranks in which rows get the room of a full table.
const (
	rankLasting = iota // each pod is of a CronJob, or of a workload that was seen for more than a day
	rankYoung          // a pod's controller will replace it, but its workload was seen only for a short time
	rankOneOff         // a pod may never come back
	rankEarlier        // the same, and later runs of its workload have made the same connection
	ranks
)

// IsRun reports whether an end is a pod without a controller that is known to start it again, such as that of a Job.
func (e *End) IsRun() bool {
	switch kind, _, _ := strings.Cut(e.Workload, "/"); kind {
	case "CronJob", "Deployment", "StatefulSet", "DaemonSet":
		return false
	}
	return e.Namespace() != ""
}

// stem returns a workload without the parts of its name that may be generated: the last one, and all from a digit on.
func stem(workload string) string {
	parts := strings.Split(workload, "-")
	n := 1
	for n < len(parts)-1 && !strings.ContainsAny(parts[n], "0123456789") {
		n++
	}
	return strings.Join(parts[:n], "-")
}

// likeName is equal for the runs whose names have the same stem.
func likeName(e *End) *End { return &End{Workload: e.Namespace() + "/" + stem(e.Workload)} }

// likeLabels is equal only for the runs that differ in nothing but their names. So runs with labels of their own, such as
// a run's ID, are not merged, and end in rankEarlier.
func likeLabels(e *End) *End {
	like := &End{Workload: stem(e.Workload)}
	selectable := false
	for _, l := range e.Labels {
		_, rest, _ := strings.Cut(l, ":")
		key, _, _ := strings.Cut(rest, "=")
		if IsJobKey(key) {
			continue
		}
		selectable = selectable || !IsDerivedKey(key)
		like.Labels = append(like.Labels, l)
	}

	if !selectable { // a policy for it needs the name of the Job
		return e
	}
	return like
}

// groupRuns groups the rows that differ only in runs which are alike. The row that was seen last comes first.
func groupRuns(rows []*Row, like func(*End) *End) [][]*Row {
	hashes := map[*End]uint64{}
	hashOf := func(e *End) uint64 {
		if !e.IsRun() {
			return maphash.Comparable(seed, e)
		}
		if hashes[e] == 0 {
			hashes[e] = like(e).hash()
		}
		return hashes[e]
	}

	type connection struct {
		from, to uint64
		rest     Key
	}
	groups := groupBy(rows, func(r *Row) uint64 {
		c := connection{hashOf(r.From), hashOf(r.To), r.Key}
		c.rest.From, c.rest.To = nil, nil
		return maphash.Comparable(seed, c)
	})
	for _, group := range groups {
		slices.SortStableFunc(group, func(a, b *Row) int { return b.Last.Compare(a.Last) })
	}
	return groups
}

// mergeRuns gives the sightings of a workload's earlier runs to the row of a later one, which keeps its ends.
func mergeRuns(rows []*Row) []*Row {
	groups := groupRuns(rows, likeLabels)
	for i, group := range groups {
		if len(group) <= keptRuns {
			continue
		}

		merged := *group[keptRuns-1]
		for _, r := range group[keptRuns:] {
			merged.Merge(r)
		}
		merged.Example = group[keptRuns-1].Example // of two that were seen at once, Merge may take the other
		groups[i] = append(group[:keptRuns-1], &merged)
	}
	return slices.Concat(groups...)
}

// byRank sorts rows by how likely their connections are to come again. A row has the later rank of its two ends.
func byRank(rows []*Row) (ranked [ranks][]*Row) {
	lasting := lastingEnds(rows)
	rankOf := func(e *End) int {
		switch {
		case lasting[e]:
			return rankLasting
		case e.IsRun():
			return rankOneOff
		}
		return rankYoung
	}

	var oneOff []*Row
	for _, r := range rows {
		if rank := max(rankOf(r.From), rankOf(r.To)); rank == rankOneOff {
			oneOff = append(oneOff, r)
		} else {
			ranked[rank] = append(ranked[rank], r)
		}
	}

	for _, runs := range groupRuns(oneOff, likeName) {
		latest := min(len(runs), keptRuns)
		ranked[rankOneOff] = append(ranked[rankOneOff], runs[:latest]...)
		ranked[rankEarlier] = append(ranked[rankEarlier], runs[latest:]...)
	}
	return ranked
}

// lastingEnds returns the ends that are no pods, or of a CronJob, or whose workloads were seen for more than a day.
func lastingEnds(rows []*Row) map[*End]bool {
	type span struct{ first, last int64 }
	type workload struct{ namespace, name string }
	ofWorkloads := map[workload]*span{}
	ofEnds := map[*End]*span{}

	spanOf := func(e *End, r *Row) *span {
		w := workload{e.Namespace(), e.Workload}
		if ofWorkloads[w] == nil || w.name == "" { // pods without a controller have only their labels in common
			ofWorkloads[w] = &span{r.First.Unix(), r.Last.Unix()}
		}
		return ofWorkloads[w]
	}
	for _, r := range rows {
		for _, e := range []*End{r.From, r.To} {
			if ofEnds[e] == nil {
				ofEnds[e] = spanOf(e, r)
			}
			s := ofEnds[e]
			s.first, s.last = min(s.first, r.First.Unix()), max(s.last, r.Last.Unix())
		}
	}

	lasting := map[*End]bool{}
	for e, s := range ofEnds {
		seenFor := time.Duration(s.last-s.first) * time.Second
		if e.Namespace() == "" || strings.HasPrefix(e.Workload, "CronJob/") || seenFor > 24*time.Hour {
			lasting[e] = true
		}
	}
	return lasting
}
