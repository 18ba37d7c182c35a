package folder

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Owner is the workload of a pod, in the pod's namespace. It is the topmost one: the
// Deployment, not its ReplicaSet.
type Owner struct {
	Kind, Name string
	Derived    bool // the pod was made from the workload's template; no Pod object exists
}

// ref names a pod or a workload.
type ref struct{ kind, namespace, name string }

func (r ref) id() string { return r.kind + "/" + r.namespace + "/" + r.name }

// family holds the workloads of all files, and the owner of each pod and workload.
type family struct {
	templates []*template
	places    map[ref]objects.Place // of the templates
	parents   map[ref]ref
}

func familyOf(j joined) family {
	f := family{places: map[ref]objects.Place{}, parents: map[ref]ref{}}
	for _, e := range j.entries {
		for _, t := range e.contents.templates {
			if j.owner[t.id()] == e.path {
				f.templates = append(f.templates, t)
				f.places[t.ref] = objects.Place{File: e.path, Line: e.contents.Lines[t.id()]}
			}
		}
		for _, l := range e.contents.leftOut {
			for _, t := range l.templates {
				f.templates = append(f.templates, t)
				f.places[t.ref] = objects.Place{File: e.path, Line: l.Document.Line}
			}
		}
		for child, parent := range e.contents.parents {
			if j.owner[child.id()] == e.path {
				f.parents[child] = parent
			}
		}
	}
	return f
}

func (f family) has(r ref) bool { return f.places[r] != objects.Place{} }

// above returns the Deployment of a ReplicaSet and the CronJob of a Job, and else r itself.
// If r is not in the files, its name tells, together with the labels of one of its pods.
func (f family) above(r ref, labels workload.Labels) ref {
	up := ref{kind: map[string]string{manifest.KindReplicaSet: manifest.KindDeployment, manifest.KindJob: manifest.KindCronJob}[r.kind], namespace: r.namespace}
	if parent, ok := f.parents[r]; ok && parent.kind == up.kind {
		return parent
	}
	dash := strings.LastIndex(r.name, "-")
	if f.has(r) || dash < 0 {
		return r
	}
	up.name = r.name[:dash]
	suffix := r.name[dash+1:]
	if up.kind == manifest.KindDeployment && slices.Contains(labels, workload.Label{Key: "pod-template-hash", Value: suffix}) ||
		up.kind == manifest.KindCronJob && f.has(up) && strings.Trim(suffix, "0123456789") == "" {
		return up
	}
	return r
}

// derive adds pods for the workloads that have no running Pod in the files: one pod, or
// with replicas as many as the workload asks for. A workload that is scaled to zero gets
// one too, because it may be scaled up without a change of the policies.
func (s *Snapshot) derive(f family, replicas bool) {
	s.Owners = map[string]Owner{}
	s.selectors = map[ref]map[string]string{}
	for _, t := range f.templates {
		s.selectors[t.ref] = t.selector
	}

	running := map[ref]bool{}
	for key, p := range s.Pods {
		if parent, ok := f.parents[ref{"Pod", p.Namespace, p.Name}]; ok && parent.kind != "Node" { // a Node owns its static pods
			top := f.above(parent, p.Labels)
			s.Owners[key] = Owner{Kind: top.kind, Name: top.name}
			running[top] = running[top] || !p.Ended()
		}
	}
	templates := filter(f.templates, func(t *template) bool {
		if t.foreign {
			return !s.runs(t)
		}
		top := f.above(t.ref, nil)
		return !running[top] && (top == t.ref || !f.has(top) && t.replicas > 0) && !s.adopt(t)
	})
	// Names must not depend on the order of the files: a name that several workloads want
	// goes to none of them.
	wanted := map[string]int{}
	for _, t := range templates {
		wanted[workload.PodKey(t.namespace, t.podName(0))]++
	}
	for _, t := range templates {
		top := f.above(t.ref, nil)
		for i := 0; i == 0 || replicas && i < t.replicas; i++ {
			p := t.instance(i)
			if others := wanted[p.Key()]; others > 1 || others == 1 && i > 0 || s.Pods[p.Key()] != nil {
				for s.Pods[p.Key()] != nil || wanted[p.Key()] > 0 {
					p.Name += "-" + strings.ToLower(t.kind)
				}
			}
			key := p.Key()
			s.Pods[key], s.Places[key], s.Owners[key] = p, f.places[t.ref], Owner{top.kind, top.name, true}
			s.PodOrder = append(s.PodOrder, key)
			if len(t.ports) > 0 {
				s.Ports[key] = t.ports
			}
		}
	}
}

// Selector returns the matchLabels by which a workload selects its pods, or nil.
func (s *Snapshot) Selector(namespace string, o Owner) map[string]string {
	return s.selectors[ref{o.Kind, namespace, o.Name}]
}

// adopt reports whether a Pod without an owner stands for the workload: it has the name
// and the labels of the workload's first pod. The workload then becomes its owner.
func (s *Snapshot) adopt(t *template) bool {
	key := workload.PodKey(t.namespace, t.podName(0))
	p := s.Pods[key]
	if p == nil || p.Ended() || s.Owners[key] != (Owner{}) ||
		slices.ContainsFunc(t.pod.Labels, func(l workload.Label) bool { return !slices.Contains(p.Labels, l) }) {
		return false
	}
	s.Owners[key] = Owner{Kind: t.kind, Name: t.name}
	return true
}

// podName names the pod with index i, from 0: db-0, db-1 for a StatefulSet, else web, web-2.
func (t *template) podName(i int) string {
	switch {
	case t.kind == manifest.KindStatefulSet:
		return t.name + "-" + strconv.Itoa(t.first+i)
	case i > 0:
		return t.name + "-" + strconv.Itoa(i+1)
	}
	return t.name
}

// instance makes the pod with index i, with the labels that its controller adds. Hashes and
// UIDs are left out, because no policy can know their values.
func (t *template) instance(i int) *workload.Pod {
	p := t.pod
	p.Name = t.podName(i)
	labels := map[string]string{}
	maps.Copy(labels, p.Labels.Map())
	switch t.kind {
	case manifest.KindStatefulSet:
		labels["statefulset.kubernetes.io/pod-name"], labels["apps.kubernetes.io/pod-index"] = p.Name, strconv.Itoa(t.first+i)
	case manifest.KindJob, manifest.KindCronJob:
		job := t.name
		if t.kind == manifest.KindCronJob {
			job += "-0" // the name of a real Job ends with its time, so it never equals that of the CronJob
		}
		if !t.manual {
			labels["job-name"], labels["batch.kubernetes.io/job-name"] = job, job
		}
		if t.indexed {
			labels["batch.kubernetes.io/job-completion-index"] = strconv.Itoa(i)
		}
	}
	p.Labels = workload.LabelsOf(labels)
	return &p
}
