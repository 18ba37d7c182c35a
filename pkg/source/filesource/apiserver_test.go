package filesource

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirnet/weir/pkg/workload/tables"
)

// servers returns the addresses of the API server's row.
func servers(rows *tables.Tables) (out []string) {
	for row := range rows.Nodes.All(rows.DB.ReadTxn()) {
		if row.APIServer {
			for _, a := range row.Addresses {
				out = append(out, a.String())
			}
		}
	}
	return out
}

// The API server is behind the endpoints of default/kubernetes, whether or not
// the Service itself is in the folder.
func TestEndpointsOfKubernetesAreTheAPIServer(t *testing.T) {
	s, _, rows, dir := newSource(t)
	of := func(namespace string) string {
		return strings.NewReplacer("namespace: shop", "namespace: "+namespace, "service-name: pay", "service-name: kubernetes").Replace(slice)
	}
	put(t, dir, "nodes.yaml", nodes)
	put(t, dir, "other.yaml", of("shop"))
	scan(t, s)
	if got := servers(rows); got != nil {
		t.Fatalf("a service of another namespace is the API server: %v", got)
	}
	put(t, dir, "kubernetes.yaml", of("default"))
	scan(t, s)
	if got := servers(rows); !slices.Equal(got, []string{"203.0.113.10", "203.0.113.11"}) {
		t.Fatalf("the API server is at %v", got)
	}
	if n := rows.Nodes.NumObjects(rows.DB.ReadTxn()); n != 3 {
		t.Fatalf("%d rows, want two nodes and the API server", n)
	}
	remove(t, dir, "kubernetes.yaml")
	later(t, s)
	if got := servers(rows); got != nil {
		t.Fatalf("the API server stays at %v", got)
	}
}
