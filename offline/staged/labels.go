package staged

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
)

// Judge is replay.Judge for the next connections of a running cluster. Their ends have the labels
// that the sketch gives to namespaces and workloads, which may have changed since they were recorded.
func Judge(all []*traffic.Connection, s simulate.Sketch, visit func(*traffic.Connection, replay.Verdict)) (warnings []string, err error) {
	present := presentLabelsOf(s)
	next := slices.Clone(all)
	recorded := map[*traffic.Connection]*traffic.Connection{}
	for i, c := range all {
		from := present.end(c.From, c.Example.FromPod)
		to := present.end(c.To, c.Example.ToPod)
		if from != c.From || to != c.To {
			next[i] = new(*c)
			next[i].From, next[i].To = from, to
			recorded[next[i]] = c
		}
	}

	return replay.Judge(next, s, func(c *traffic.Connection, v replay.Verdict) {
		if original := recorded[c]; original != nil {
			c = original
		}
		if c.Redirected && v.Ingress != nil {
			v.Egress = nil
			v.Verdict = v.Ingress.Verdict
		}
		visit(c, v)
	})
}

// presentLabels has the labels of a cluster's namespaces and running pods.
type presentLabels struct {
	namespaces map[string]map[string]string
	replicas   map[string][]labels.LabelArray // by NAMESPACE/Kind/name
	filter     *labels.Filter
	ends       map[*history.End]*history.End // the results so far
}

func presentLabelsOf(s simulate.Sketch) presentLabels {
	p := presentLabels{
		namespaces: s.Namespaces,
		replicas:   map[string][]labels.LabelArray{},
		filter:     labels.DefaultFilter(),
		ends:       map[*history.End]*history.End{},
	}

	owners := map[string]string{}
	for _, w := range s.Workloads {
		if w.Kind != "Deployment" && w.Kind != "StatefulSet" && w.Kind != "DaemonSet" {
			continue // its present pods need not be like its next ones
		}
		for _, pod := range w.Pods {
			owners[pod] = w.Namespace + "/" + w.Kind + "/" + w.Name
		}
	}

	for _, pod := range s.Pods {
		// A pod without an address may be made from a template, which lacks the labels that an operator adds.
		if owner := owners[pod.Key()]; owner != "" && len(pod.Addrs) > 0 {
			p.replicas[owner] = append(p.replicas[owner], labels.PodLabels(labels.Pod{Labels: pod.Labels}))
		}
	}
	return p
}

// end returns e itself if its labels have not changed.
func (p presentLabels) end(e *history.End, pod string) *history.End {
	if mesh.PeerOf(pod) != "" {
		return e // another cluster has its own namespaces and workloads
	}
	if p.ends[e] == nil {
		p.ends[e] = p.relabel(e)
	}
	return p.ends[e]
}

func (p presentLabels) relabel(e *history.End) *history.End {
	namespace := e.Namespace()
	recorded, err := labels.ParseArray(e.Labels...)
	if err != nil || namespace == "" {
		return e
	}

	now := recorded
	if given, known := p.namespaces[namespace]; known {
		now = p.follow(now, isNamespaceLabel, labels.PodLabels(labels.Pod{Namespace: namespace, NamespaceLabels: given}))
	}
	if replicas := p.replicas[namespace+"/"+e.Workload]; replicas != nil {
		now = p.follow(now, isLastingPodLabel, replicas...)
	}
	if slices.Equal(now, recorded) {
		return e
	}

	changed := *e
	changed.Labels = now.Strings()
	return &changed
}

// follow removes the keys that no pod has any more, and sets the labels that all have. So a label in which
// the pods differ, such as the role in a database, stays as it was recorded.
func (p presentLabels) follow(recorded labels.LabelArray, concerns func(key string) bool, pods ...labels.LabelArray) labels.LabelArray {
	now := slices.Clone(recorded)
	before, _ := p.filter.Split(recorded)
	for _, l := range before {
		hasKey := func(pod labels.LabelArray) bool {
			_, has := pod.Get(l.Source, l.Key)
			return has
		}
		if l.Source == labels.SourceK8s && concerns(l.Key) && !slices.ContainsFunc(pods, hasKey) {
			now = slices.DeleteFunc(now, func(other labels.Label) bool { return other == l })
		}
	}

	candidates, _ := p.filter.Split(pods[0])
	for _, l := range candidates {
		lacks := func(pod labels.LabelArray) bool { return !slices.Contains(pod, l) }
		if concerns(l.Key) && lacks(now) && !slices.ContainsFunc(pods, lacks) {
			now = now.With(l)
		}
	}
	return now
}

func isNamespaceLabel(key string) bool { return strings.HasPrefix(key, labels.KeyNamespaceLabels+".") }

func isLastingPodLabel(key string) bool {
	return !history.IsDerivedKey(key) && !history.IsReleaseKey(key)
}
