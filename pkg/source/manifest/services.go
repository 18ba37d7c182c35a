package manifest

import (
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/workload"
)

// tolerate turns an error in the ports or the balancing of a Service, or in an Ingress, into a
// warning, and returns its text and parts; empty for nil. No policy depends on these fields, so a mistake
// in them must not hold back the policies of the file. Only the uses of these fields fail.
// breaksServices makes the one exception.
func (c *contents) tolerate(d k8s.Document, id string, err error) (string, *diagnosis.Parts) {
	p, text := objects.Tolerate(d, err)
	if p != nil {
		c.tolerated[id] = *p
	}
	return text, objects.PartsOf(p)
}

// breaksServices returns, as errors, the tolerated mistakes that would replace a working Service
// or one of its slices, or a good egress policy. Their file then stays at its last good version.
func (l *look) breaksServices(c *contents) (out []source.Problem) {
	for _, id := range c.order {
		if p, wrong := c.tolerated[id]; wrong && l.balanced()[id] {
			p.Warning, p.NotTaken = false, false
			out = append(out, p)
		}
	}
	return out
}

// balancedIDs returns the ids of the Services in force that have a cluster IP, and of their
// slices. Objects with a mistake are left out. Egress policies count like such Services.
func (s *Source) balancedIDs() map[string]bool {
	ids := map[string]bool{}
	var all []*workload.EndpointSlice
	for _, e := range s.entries(s.folders, nil) {
		c := ptr.Deref(e.contents, contents{})
		all = append(all, c.slices...)
		for id, p := range c.policies {
			if _, closed := c.tolerated[id]; p.Object.Kind == egress.Kind && !closed {
				ids[id] = true
			}
		}
		for _, v := range c.services {
			if len(v.ClusterIPs) > 0 && v.Problem == "" && v.Invalid == "" {
				ids[serviceID(v)] = true
			}
		}
	}
	for _, v := range all {
		if v.Problem == "" && ids[serviceID(&workload.Service{Namespace: v.Namespace, Name: v.Service})] {
			ids[sliceID(v)] = true
		}
	}
	return ids
}

func ingressID(i *workload.Ingress) string { return "Ingress/" + serviceKey(i.Namespace, i.Name) }

func isIngress(d k8s.Document) bool {
	group, _, _ := strings.Cut(d.APIVersion, "/")
	return d.Kind == "Ingress" && (group == networkingv1.GroupName || group == "extensions")
}

// addIngress takes every Ingress, also a wrong one (see tolerate).
func (c *contents) addIngress(d k8s.Document) {
	meta := metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name}
	err := objects.CheckName(d, &meta)
	row := &workload.Ingress{Namespace: meta.Namespace, Name: meta.Name}
	if err == nil {
		row.Backends, err = ingressBackends(d)
	}
	id := ingressID(row)
	if twice := c.note(d, id); twice != nil {
		err = twice
		c.ingresses = slices.DeleteFunc(c.ingresses, func(i *workload.Ingress) bool { return ingressID(i) == id })
	}
	row.Problem, row.ProblemParts = c.tolerate(d, id, err)
	c.ingresses = append(c.ingresses, row)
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
