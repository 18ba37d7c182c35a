package manifest

import (
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/workload"
)

// Tolerate turns an error in the ports or the balancing of a Service, or in an Ingress, into a
// warning, and returns its text and parts; empty for nil. No policy depends on these fields, so a mistake
// in them must not hold back the policies of the file. Only the uses of these fields fail.
// breaksServices in pkg/source/filesource makes the one exception.
func (c *Contents) Tolerate(d k8s.Document, id string, err error) (string, *diagnosis.Parts) {
	p, text := objects.Tolerate(d, err)
	if p != nil {
		c.Tolerated[id] = *p
	}
	return text, objects.PartsOf(p)
}

func isIngress(d k8s.Document) bool {
	group, _, _ := strings.Cut(d.APIVersion, "/")
	return d.Kind == "Ingress" && (group == networkingv1.GroupName || group == "extensions")
}

// addIngress takes every Ingress, also a wrong one (see Tolerate).
func (c *Contents) addIngress(d k8s.Document) {
	meta := metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name}
	err := objects.CheckName(d, &meta)
	row := &workload.Ingress{Namespace: meta.Namespace, Name: meta.Name}
	if err == nil {
		row.Backends, err = ingressBackends(d)
	}
	id := IngressID(row)
	if twice := c.Note(d, id); twice != nil {
		err = twice
		c.Ingresses = slices.DeleteFunc(c.Ingresses, func(i *workload.Ingress) bool { return IngressID(i) == id })
	}
	row.Problem, row.ProblemParts = c.Tolerate(d, id, err)
	c.Ingresses = append(c.Ingresses, row)
}

// ingressBackends leaves out backends that are a resource, such as a storage bucket.
func ingressBackends(d k8s.Document) (out []workload.IngressBackend, err error) {
	if want := networkingv1.SchemeGroupVersion.String(); d.APIVersion != want {
		return nil, objects.Mistake(d, "apiVersion", fmt.Sprintf("%q is not supported for this kind", d.APIVersion), "convert the object to "+want)
	}
	var v networkingv1.Ingress
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	add := func(path string, b *networkingv1.IngressBackend) (err error) {
		if b == nil || b.Service == nil && b.Resource != nil {
			return nil
		}
		if b.Service == nil || b.Service.Name == "" {
			return objects.Mistake(d, path+".service.name", "is missing", "give the name of a Service")
		}
		one := workload.IngressBackend{Service: b.Service.Name, Port: workload.PortRef{Name: b.Service.Port.Name}}
		if (one.Port.Name == "") == (b.Service.Port.Number == 0) {
			return objects.Mistake(d, path+".service.port", "needs either a name or a number", "give one of them")
		}
		if one.Port.Name == "" {
			one.Port.Number, err = objects.PortNumber(d, path+".service.port.number", b.Service.Port.Number)
		}
		if !slices.Contains(out, one) {
			out = append(out, one)
		}
		return err
	}
	if err := add("spec.defaultBackend", v.Spec.DefaultBackend); err != nil {
		return nil, err
	}
	for i, rule := range v.Spec.Rules {
		for j, p := range ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths {
			if err := add(fmt.Sprintf("spec.rules[%d].http.paths[%d].backend", i, j), &p.Backend); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}
