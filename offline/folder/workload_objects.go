package folder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// maxReplicas bounds the pods that are derived from one workload.
const maxReplicas = 5000

// The fields of all workload kinds that matter for policies.
type (
	workloadObject struct {
		k8s.Partial
		Metadata struct {
			k8s.Partial
			Name            string                  `json:"name"`
			GenerateName    string                  `json:"generateName"`
			Namespace       string                  `json:"namespace"`
			OwnerReferences []metav1.OwnerReference `json:"ownerReferences"`
		} `json:"metadata"`
		Spec workloadSpec `json:"spec"`
	}
	workloadSpec struct {
		k8s.Partial
		Replicas       *int32 `json:"replicas"`
		Parallelism    *int32 `json:"parallelism"`
		ManualSelector bool   `json:"manualSelector"`
		CompletionMode string `json:"completionMode"`
		Ordinals       struct {
			Start int32 `json:"start"`
		} `json:"ordinals"`
		Selector    any          `json:"selector"` // its form depends on the kind
		Template    *podTemplate `json:"template"`
		JobTemplate struct {
			k8s.Partial
			Spec *workloadSpec `json:"spec"`
		} `json:"jobTemplate"`
	}
	podTemplate struct {
		Metadata struct {
			k8s.Partial
			Labels      map[string]string `json:"labels"`
			Annotations any               `json:"annotations"`
		} `json:"metadata"`
		Spec struct {
			k8s.Partial
			NodeName           string              `json:"nodeName"`
			HostNetwork        bool                `json:"hostNetwork"`
			ServiceAccountName string              `json:"serviceAccountName"`
			ServiceAccount     string              `json:"serviceAccount"` // the former name of the field
			InitContainers     []objects.Container `json:"initContainers"`
			Containers         []objects.Container `json:"containers"`
		} `json:"spec"`
	}
)

// template is a workload that has been read.
type template struct {
	ref
	pod      workload.Pod // without its name and the labels that the controller adds
	ports    []workload.NamedPort
	selector map[string]string // the matchLabels of its own selector
	replicas int
	first    int      // the first ordinal of a StatefulSet
	manual   bool     // the controller adds no job-name to the pods of this Job
	indexed  bool     // the pods of this Job are numbered
	foreign  bool     // of an unknown kind; see addPodTemplates
	daemons  []daemon // its containers, if it uses the network of its node
}

// template returns a workload with one replica.
func (p *podTemplate) template(of ref, ports []workload.NamedPort) *template {
	pod := workload.Pod{
		Namespace:      of.namespace,
		Labels:         workload.LabelsOf(p.Metadata.Labels),
		Annotations:    objects.OnlyNetworkAnnotations(p.Metadata.Annotations),
		NamedPorts:     objects.WithNames(ports),
		Node:           p.Spec.NodeName,
		HostNetwork:    p.Spec.HostNetwork,
		ServiceAccount: cmp.Or(p.Spec.ServiceAccountName, p.Spec.ServiceAccount, "default"),
	}
	return &template{ref: of, pod: pod, ports: ports, replicas: 1}
}

func (c *contents) addWorkload(d k8s.Document, o Options) error {
	var w workloadObject
	if err := d.Decode(&w); err != nil {
		return err
	}
	meta := metav1.ObjectMeta{Namespace: w.Metadata.Namespace, Name: cmp.Or(w.Metadata.Name, strings.TrimRight(w.Metadata.GenerateName, "-."))}
	if err := objects.CheckName(d, &meta); err != nil {
		return err
	}
	spec, at := &w.Spec, "spec"
	if d.Kind == manifest.KindCronJob {
		spec, at = spec.JobTemplate.Spec, "spec.jobTemplate.spec"
	}
	if spec == nil || spec.Template == nil {
		return objects.Problem(d, at+".template", "is missing; give the pod template, or, if this is a patch, read the output of kustomize")
	}
	pod := &spec.Template.Spec
	ports, err := objects.PodPorts(d, at+".template.spec", pod.InitContainers, pod.Containers)
	if err != nil {
		return err
	}
	t := spec.Template.template(ref{d.Kind, meta.Namespace, meta.Name}, ports)
	t.selector = matchLabels(spec.Selector)
	t.first, t.manual, t.indexed = max(0, int(spec.Ordinals.Start)), spec.ManualSelector, spec.CompletionMode == "Indexed"
	if n := cmp.Or(spec.Replicas, spec.Parallelism); n != nil {
		t.replicas = int(*n)
	}
	if o.Replicas && t.replicas > maxReplicas {
		return objects.Problem(d, at, fmt.Sprintf("asks for %d pods, but at most %d are derived from one workload; leave out --replicas", t.replicas, maxReplicas))
	}
	if pod.HostNetwork {
		t.daemons = daemonsOf(d)
	}
	c.templates = append(c.templates, t)
	c.noteOwner(t.ref, w.Metadata.OwnerReferences)
	return c.Note(d, t.id())
}

// matchLabels returns those of a workload's selector, or nil.
func matchLabels(selector any) map[string]string {
	fields, _ := selector.(map[string]any)
	labels, _, _ := unstructured.NestedStringMap(fields, "matchLabels")
	return labels
}

// noteOwner records the controller of an object, or else its first owner.
func (c *contents) noteOwner(of ref, owners []metav1.OwnerReference) {
	if len(owners) == 0 {
		return
	}
	o := owners[max(0, slices.IndexFunc(owners, func(o metav1.OwnerReference) bool { return o.Controller != nil && *o.Controller }))]
	c.setParent(of, ref{o.Kind, of.namespace, o.Name})
}

func (c *contents) setParent(of, parent ref) {
	if c.parents == nil {
		c.parents = map[ref]ref{}
	}
	c.parents[of] = parent
}
