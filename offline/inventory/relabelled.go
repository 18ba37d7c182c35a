package inventory

import (
	"slices"

	kubelabels "k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
)

// relabelled repeats the rows of the workloads whose next pods have other labels than the recorded ones.
func (inv *Inventory) relabelled(rows []*history.Row) (more []*history.Row) {
	if inv == nil {
		return nil
	}

	var ends history.Set // a connection is joined by the pointers of its ends
	for _, r := range rows {
		ends.Intern(r.From)
		ends.Intern(r.To)
	}

	next := map[*history.End]*history.End{}
	nextOf := func(e *history.End, pod string) *history.End {
		if mesh.PeerOf(pod) != "" {
			return e
		}
		if next[e] == nil {
			next[e] = e
			if o, known := inv.ownerOf(e); known && o.hasRelabelled(e) {
				next[e] = ends.Intern(o.nextEnd(e))
			}
		}
		return next[e]
	}

	for _, r := range rows {
		from, to := nextOf(r.From, r.Example.FromPod), nextOf(r.To, r.Example.ToPod)
		if from != r.From || to != r.To {
			other := *r
			other.From, other.To = from, to
			other.Open, other.OpenDirect = false, false
			more = append(more, &other)
		}
	}
	return more
}

// hasRelabelled goes by the selector if there is one, because an operator may change the other labels of a pod.
func (o owner) hasRelabelled(e *history.End) bool {
	own := o.selector
	if o.schedule != "" {
		own = o.labels
	}
	return slices.ContainsFunc(lastingLabels(own), func(l string) bool { return !slices.Contains(e.Labels, l) })
}

// nextEnd replaces the lasting labels of an end with those of the template.
func (o owner) nextEnd(e *history.End) *history.End {
	recorded, _ := labels.ParseArray(e.Labels...) // the replay reports those of the recorded row

	next := *e
	next.Labels = append(slices.DeleteFunc(recorded, isLasting).Strings(), lastingLabels(kubelabels.Merge(o.labels, o.selector))...)
	slices.Sort(next.Labels)
	return &next
}

// lastingLabels returns those that a history would have.
func lastingLabels(own map[string]string) []string {
	identity, _ := labels.DefaultFilter().Split(labels.PodLabels(labels.Pod{Labels: own}))
	return slices.DeleteFunc(identity, func(l labels.Label) bool { return !isLasting(l) }).Strings()
}

func isLasting(l labels.Label) bool {
	isDerived := l.Source != labels.SourceK8s || history.IsDerivedKey(l.Key)
	return !isDerived && !history.IsReleaseKey(l.Key) && !history.IsJobKey(l.Key)
}
