package inventory

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	kubelabels "k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// kindsOfCalls are the kinds that say who calls whom.
var kindsOfCalls = []string{
	"Namespace", "Pod", "Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob", "Service", "ConfigMap",
	"Ingress", "HTTPRoute", "GRPCRoute", "ReferenceGrant", "ServiceMonitor", "PodMonitor",
}

// With returns the inventory as it will be once some documents are applied and their workloads have rolled out.
// It leaves out the documents that it cannot read, and names them in the error.
func (inv *Inventory) With(documents []k8s.Document) (*Inventory, error) {
	documents = slices.DeleteFunc(slices.Clone(documents), func(d k8s.Document) bool { return !slices.Contains(kindsOfCalls, d.Kind) })
	if len(documents) == 0 {
		return inv, nil
	}

	before := cmp.Or(inv, newInventory())
	after := before.cloneWithoutMembers()
	var errs []error
	for _, d := range documents {
		if err := after.apply(d); err != nil {
			errs = append(errs, fmt.Errorf("%s: %s %s: %w", d.File, d.Kind, d.Name, err))
		}
	}

	after.rollOut(before)
	after.listMembers()
	return after, errors.Join(errs...)
}

// cloneWithoutMembers copies all that apply changes.
func (inv *Inventory) cloneWithoutMembers() *Inventory {
	clone := *inv
	clone.members = map[string][]Member{}
	clone.owners = maps.Clone(inv.owners)
	clone.namespaces = maps.Clone(inv.namespaces)
	clone.routes = slices.Clone(inv.routes)
	clone.monitors = slices.Clone(inv.monitors)
	clone.services = cloneLists(inv.services)
	clone.pods = cloneLists(inv.pods)
	clone.grants = cloneLists(inv.grants)

	clone.configMaps = maps.Clone(inv.configMaps)
	for namespace, configMaps := range inv.configMaps {
		clone.configMaps[namespace] = maps.Clone(configMaps)
	}
	return &clone
}

func cloneLists[T any](lists map[string][]T) map[string][]T {
	clone := make(map[string][]T, len(lists))
	for key, list := range lists {
		clone[key] = slices.Clone(list)
	}
	return clone
}

// apply replaces the object that has the name of a document.
func (inv *Inventory) apply(d k8s.Document) error {
	o, err := objectOf(d)
	if err != nil {
		return err
	}

	namespace := o.Metadata.Namespace
	switch o.Kind {
	case "Namespace":
		o.Metadata.Labels = kubelabels.Merge(inv.namespaces[d.Name], o.Metadata.Labels)
	case "Job": // Read leaves Jobs out, because those of a cluster have their pods already
		return inv.addJob(o)
	case "Pod":
		inv.pods[namespace] = slices.DeleteFunc(inv.pods[namespace], func(p presentPod) bool { return p.Name == d.Name })
	case "Service":
		inv.services[namespace] = slices.DeleteFunc(inv.services[namespace], func(s corev1.Service) bool { return s.Name == d.Name })
	}
	inv.routes = slices.DeleteFunc(inv.routes, func(r route) bool { return r.kind == d.Kind && r.namespace == namespace && r.name == d.Name })
	inv.monitors = slices.DeleteFunc(inv.monitors, func(m monitor) bool { return m.namespace == namespace && m.place == d.Kind+" "+d.Name })
	return inv.add(o)
}

func objectOf(d k8s.Document) (o object, err error) {
	text, err := d.Text()
	if err == nil {
		o.text, err = yaml.ToJSON(append([]byte("---\n"), text...)) // a leading brace would count as JSON
	}
	if err == nil {
		err = json.Unmarshal(o.text, &o)
	}
	o.Metadata.Namespace = cmp.Or(d.Namespace, d.DefaultNamespace, "default")
	return o, err
}

func (inv *Inventory) addJob(o object) error {
	var spec batchv1.JobSpec
	err := json.Unmarshal(o.Spec, &spec)

	ofController := map[string]string{"job-name": o.Metadata.Name, batchv1.JobNameLabel: o.Metadata.Name}
	at := name{o.Metadata.Namespace, "Job/" + o.Metadata.Name}
	inv.owners[at] = owner{labels: kubelabels.Merge(spec.Template.Labels, ofController), pod: spec.Template.Spec}
	return err
}

// rollOut gives the pods their new templates. The labels that a pod did not get from its former template stay.
func (inv *Inventory) rollOut(before *Inventory) {
	for namespace, pods := range inv.pods {
		for i := range pods {
			p := &pods[i]
			at := name{namespace, inv.workloadOf(namespace, &p.Pod)}
			former, next := before.owners[at], inv.owners[at]
			if next.labels == nil || reflect.DeepEqual(former, next) {
				continue
			}

			own := maps.Clone(p.Labels)
			maps.DeleteFunc(own, func(key, value string) bool { return former.labels[key] == value })
			p.Labels = kubelabels.Merge(own, next.labels)
			p.spec = next.pod
		}
	}
}

// OfDocuments is With for an empty cluster.
func OfDocuments(documents []k8s.Document) (*Inventory, error) { return newInventory().With(documents) }
