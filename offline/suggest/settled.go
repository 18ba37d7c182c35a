package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

const shortestRecord = time.Hour

// JudgeSettled tests the suggestion that the options would give. connections are those of the record, as
// cluster.Connections returns them; cluster may be nil. With o.Namespace, only its workloads are reported.
func JudgeSettled(record *history.Record, connections []*traffic.Connection, cluster *inventory.Inventory, o Options) (SettledReport, error) {
	covered, split := divide(record)
	if covered < shortestRecord {
		return SettledReport{Covered: covered, TooShort: true, Workloads: []JudgedWorkload{}}, nil
	}

	t := &trial{split: split, byEnd: map[*history.End]*settlingEvidence{}, byName: map[JudgedWorkload]*settlingEvidence{}}
	var earlier, recent []*traffic.Connection
	for _, c := range connections {
		if !c.Passed() {
			continue
		}

		t.note(c)
		if c.First.Before(split) {
			earlier = append(earlier, c)
		}
		// An old connection counts too, because a suggestion cannot allow all that it has seen.
		if !c.Last.Before(split) && !c.IsHairpin() {
			recent = append(recent, c)
		}
	}

	if len(earlier) > 0 && len(recent) > 0 {
		o.Layout.Grow = false // the earlier suggestions may know the whole record
		o.isTrial = true
		suggested, err := FromHistory(earlier, cluster, o)
		if err == nil {
			err = t.replay(recent, suggested.Objects)
		}
		if err != nil {
			return SettledReport{}, fmt.Errorf("testing which workloads are settled: %w", err)
		}
	}
	return SettledReport{Covered: covered, Split: split, Workloads: t.results(o.Namespace)}, nil
}

// trial collects the evidence about each workload.
type trial struct {
	split  time.Time
	byEnd  map[*history.End]*settlingEvidence   // nil for an end that is no pod
	byName map[JudgedWorkload]*settlingEvidence // the keys have no status
}

type settlingEvidence struct {
	earlier      []*traffic.Connection // that began before the split
	ranLater     bool
	cut          [2][]*traffic.Connection // by the direction in which its policy denies them
	whyNoVerdict error
}

func (t *trial) note(c *traffic.Connection) {
	for _, end := range [2]*history.End{c.From, c.To} {
		e := t.evidenceOf(end, c)
		if e == nil {
			continue
		}

		if c.First.Before(t.split) {
			e.earlier = append(e.earlier, c)
		}
		e.ranLater = e.ranLater || !c.Last.Before(t.split)
	}
}

func (t *trial) evidenceOf(end *history.End, c *traffic.Connection) *settlingEvidence {
	e, known := t.byEnd[end]
	if known {
		return e
	}

	name, to := c.Names()
	if end == c.To {
		name = to
	}

	if namespace := end.Namespace(); namespace != "" && mesh.PeerOf(name) == "" { // a peer has its own policies
		w := JudgedWorkload{Namespace: namespace, Owner: end.Workload, Name: name}
		e = cmp.Or(t.byName[w], &settlingEvidence{})
		t.byName[w] = e
	}
	t.byEnd[end] = e
	return e
}

func (t *trial) replay(recent []*traffic.Connection, policies []k8s.Object) (err error) {
	sketch := simulate.Sketch{Cluster: "default"}
	sketch.Policies, err = k8s.TranslateAll(policies, k8s.Options{ClusterName: sketch.Cluster})
	if err != nil {
		return err
	}

	_, err = replay.Judge(recent, sketch, func(c *traffic.Connection, v replay.Verdict) {
		t.byEnd[c.From].take(c, v.Egress, v.Unjudged)
		t.byEnd[c.To].take(c, v.Ingress, v.Unjudged)
	})
	return err
}

// take notes the verdict of the workload's own policy.
func (e *settlingEvidence) take(c *traffic.Connection, j *explain.Judgement, whyNoVerdict error) {
	switch {
	case e == nil:
	case whyNoVerdict != nil:
		e.whyNoVerdict = whyNoVerdict
	case j != nil && j.Verdict != types.Allow:
		e.cut[j.Direction] = append(e.cut[j.Direction], c)
	}
}

func (t *trial) results(namespace string) []JudgedWorkload {
	all := []JudgedWorkload{}
	for w, e := range t.byName {
		if namespace == "" || w.Namespace == namespace {
			w.Status, w.Reason = e.result()
			all = append(all, w)
		}
	}

	slices.SortFunc(all, func(a, b JudgedWorkload) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Owner, b.Owner))
	})
	return all
}

func (e *settlingEvidence) result() (Settling, string) {
	switch {
	case len(e.earlier) == 0:
		return NotJudged, "ran only in the last third"
	case len(e.cut[types.Ingress])+len(e.cut[types.Egress]) > 0:
		return Changing, e.describeChanges()
	case !e.ranLater:
		return NotJudged, "did not run in the last third"
	case e.whyNoVerdict != nil:
		return NotJudged, "a connection has no verdict: " + e.whyNoVerdict.Error()
	}
	return Settled, ""
}

// describeChanges says what was new about the cut connections, and when the last of them came up.
func (e *settlingEvidence) describeChanges() string {
	known := map[route]bool{}
	for _, c := range e.earlier {
		r := routeOf(c)
		known[r] = true
		known[r.onAnyPort()] = true
	}

	var last time.Time
	kinds := map[string]bool{}
	for _, c := range slices.Concat(e.cut[:]...) {
		kinds[novelty(c, known)] = true
		last = later(last, c.First)
	}
	return fmt.Sprintf("new %s until %s", strings.Join(slices.Sorted(maps.Keys(kinds)), " and "), last.Local().Format("2006-01-02 15:04"))
}

// route is a connection as people tell it from others.
type route struct {
	from, to string
	ports    string
}

func routeOf(c *traffic.Connection) route {
	from, to := c.Names()
	return route{from, to, c.Ports()}
}

func (r route) onAnyPort() route { return route{from: r.from, to: r.to} }

func novelty(c *traffic.Connection, known map[route]bool) string {
	r := routeOf(c)
	switch {
	case known[r] && c.Request.Protocol == "HTTP":
		return "requests"
	case known[r] && c.Request.Protocol != "":
		return "names"
	case known[r] && c.From.Namespace() != "" && c.To.Namespace() != "":
		return "labels"
	case known[r.onAnyPort()]:
		return "ports"
	case len(c.To.Names) > 0:
		return "names"
	case c.From.Prefix.IsValid() || c.To.Prefix.IsValid():
		return "addresses"
	}
	return "peers"
}
