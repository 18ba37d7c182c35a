package manifest

import (
	"errors"
	"reflect"
	"testing"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
)

const (
	podA     = "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: x, labels: {app: a}}\nspec:\n  containers:\n  - name: c\n    image: i\n    ports: [{name: http, containerPort: 80}, {containerPort: 53, protocol: UDP}]\n"
	denyAll  = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: deny, namespace: x}\nspec: {podSelector: {}, policyTypes: [Ingress]}\n"
	partners = "apiVersion: cilium.io/v2\nkind: CiliumCIDRGroup\nmetadata: {name: partners, labels: {who: partner}}\nspec: {externalCIDRs: [203.0.113.0/24]}\n"
	service  = "apiVersion: v1\nkind: Service\nmetadata: {name: pay, namespace: shop, labels: {tier: out}}\nspec: {ports: [{port: 443}]}\n"
	slice    = "apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata: {name: pay-1, namespace: shop, labels: {kubernetes.io/service-name: pay}}\n" +
		"addressType: IPv4\nports: [{port: 443}]\nendpoints:\n- addresses: [203.0.113.10]\n- {addresses: [203.0.113.11], conditions: {ready: false}}\n"
)

// FuzzObjects reads files of objects: an error names the file, and what is taken
// is the same when it is read again and has an id for every object.
func FuzzObjects(f *testing.F) {
	for _, s := range []string{podA, podA + "---\n" + denyAll, partners + "---\n" + service + "---\n" + slice,
		"apiVersion: v1\nkind: Node\nmetadata: {name: n}\nstatus: {addresses: [{type: InternalIP, address: 'fe80::1%eth0'}]}\n",
		"apiVersion: v1\nkind: Pod\nmetadata: {name: p}\nstatus: {podIP: '::ffff:10.0.0.1'}\n",
		"apiVersion: v1\nkind: List\nitems: [{apiVersion: v1, kind: Namespace, metadata: {name: a}}, {apiVersion: v1, kind: Namespace, metadata: {name: a}}]\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := Parse(text, "f", objects.Options{ClusterName: "c", NodeName: "n"})
		if err != nil {
			var fe *k8s.FieldError
			if !errors.As(err, &fe) || fe.File != "f" {
				t.Fatalf("%v (%T) does not name the file", err, err)
			}
			return
		}
		again, err := Parse(text, "f", objects.Options{ClusterName: "c", NodeName: "n"})
		if err != nil || !reflect.DeepEqual(c, again) {
			t.Fatalf("read again: %+v, then %+v, %v", c, again, err)
		}
		objects := len(c.Pods) + len(c.Namespaces) + len(c.Nodes) + len(c.Policies) + len(c.Groups) + len(c.Services) + len(c.Slices) + len(c.Ingresses)
		if objects != len(c.Order) || len(c.Order) != len(c.Lines) || objects > len(text) {
			t.Fatalf("%d objects, %d ids, %d lines", objects, len(c.Order), len(c.Lines))
		}
		for _, p := range c.Pods {
			for _, a := range p.IPs {
				if !a.IsValid() || a.Zone() != "" || a.Is4In6() {
					t.Fatalf("pod %s has the address %v", p.Key(), a)
				}
			}
		}
		for _, n := range c.Nodes {
			for _, a := range n.Addresses {
				if !a.IsValid() || a.Zone() != "" || a.Is4In6() {
					t.Fatalf("node %s has the address %v", n.Name, a)
				}
			}
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(podA + "---\n" + denyAll))
	f.Add([]byte(partners + "---\n" + service + "---\n" + slice + "---\n" +
		"{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: shop}, spec: {endpointSelector: {}, egress: [{toServices: [{k8sService: {serviceName: pay, namespace: shop}}]}]}}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := Parse(text, "f", objects.Options{})
		if (c == nil) == (err == nil) {
			t.Fatal("neither contents nor an error, or both")
		}
	})
}
