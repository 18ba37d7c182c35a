package cmd

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/yaml"
)

// mockCluster is an API server with fixed objects. It serves their kinds, and the core kinds.
// An object without a name only makes it serve a kind.
type mockCluster []unstructured.Unstructured

func mockClusterOf(t *testing.T, documents ...string) (cluster mockCluster) {
	for text := range strings.SplitSeq(strings.Join(documents, "\n---\n"), "\n---\n") {
		var o unstructured.Unstructured
		require.NoError(t, yaml.Unmarshal([]byte(text), &o.Object), text)
		if o.Object != nil {
			cluster = append(cluster, o)
		}
	}
	return cluster
}

func resourceOf(o unstructured.Unstructured) string {
	plural, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
	return plural.Resource
}

func answerJSON(w http.ResponseWriter, contentType string, code int, value any) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(value) // the client may have left
}

func refuse(w http.ResponseWriter, code int, message string) {
	answerJSON(w, "application/json", code, metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"},
		Status:   metav1.StatusFailure,
		Code:     int32(code),
		Message:  message,
	})
}

func (c mockCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/version":
		answerJSON(w, "application/json", http.StatusOK, map[string]string{"gitVersion": "v1.34.0"})
	case "/api":
		answerJSON(w, discovery.AcceptV2, http.StatusOK, apidiscoveryv2.APIGroupDiscoveryList{})
	case "/apis":
		answerJSON(w, discovery.AcceptV2, http.StatusOK, c.groups())
	default:
		c.serveObjects(w, r)
	}
}

func (c mockCluster) groups() (list apidiscoveryv2.APIGroupDiscoveryList) {
	for _, o := range c {
		kind := o.GroupVersionKind()
		if kind.Group == "" {
			continue
		}

		i := slices.IndexFunc(list.Items, func(g apidiscoveryv2.APIGroupDiscovery) bool { return g.Name == kind.Group })
		if i < 0 {
			i = len(list.Items)
			list.Items = append(list.Items, apidiscoveryv2.APIGroupDiscovery{
				ObjectMeta: metav1.ObjectMeta{Name: kind.Group},
				Versions:   []apidiscoveryv2.APIVersionDiscovery{{Version: kind.Version}},
			})
		}

		version := &list.Items[i].Versions[0]
		version.Resources = append(version.Resources, apidiscoveryv2.APIResourceDiscovery{
			Resource:     resourceOf(o),
			ResponseKind: &metav1.GroupVersionKind{Kind: kind.Kind},
		})
	}
	return list
}

func (c mockCluster) serveObjects(w http.ResponseWriter, r *http.Request) {
	byLabel, errLabel := labels.Parse(r.FormValue("labelSelector"))
	byField, errField := fields.ParseSelector(r.FormValue("fieldSelector"))
	if errLabel != nil || errField != nil {
		refuse(w, http.StatusBadRequest, "invalid selector")
		return
	}

	isCore := strings.HasPrefix(r.URL.Path, "/api/v1/")
	isServed := isCore && strings.Count(r.URL.Path, "/")%2 == 1 // a collection
	items := []any{}
	for _, o := range c {
		root := "/apis/" + o.GetAPIVersion()
		if o.GetAPIVersion() == "v1" {
			root = "/api/v1"
		}
		all := path.Join(root, resourceOf(o))
		own := all
		if o.GetNamespace() != "" {
			own = path.Join(root, "namespaces", o.GetNamespace(), resourceOf(o))
		}

		switch r.URL.Path {
		case own + "/" + o.GetName():
			answerJSON(w, "application/json", http.StatusOK, o.Object)
			return
		case all, own:
			isServed = true
			if o.GetName() != "" && byLabel.Matches(labels.Set(o.GetLabels())) && byField.Matches(fields.Set{"metadata.name": o.GetName()}) {
				items = append(items, o.Object)
			}
		}
	}

	if !isServed {
		refuse(w, http.StatusNotFound, "not found")
		return
	}
	answerJSON(w, "application/json", http.StatusOK, map[string]any{"items": items})
}

// shopObjects have a pod on each of two nodes.
const shopObjects = `
{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: network}}
---
{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.168.0.1}], nodeInfo: {kernelVersion: 6.12.0}}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.168.0.2}], nodeInfo: {kernelVersion: 6.12.0}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web, pod-template-hash: a},
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-a, controller: true}]}, spec: {nodeName: n1}, status: {podIP: 10.0.0.1}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db, pod-template-hash: a},
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: db-a, controller: true}]}, spec: {nodeName: n2}, status: {podIP: 10.0.0.2}}`

// pluginWith returns the DaemonSet of a plugin.
func pluginWith(name, image string) string {
	return `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: ` + name + `, namespace: kube-system}, status: {desiredNumberScheduled: 2},
  spec: {template: {metadata: {labels: {app: plugin}}, spec: {hostNetwork: true, containers: [{name: ` + name + `, image: "` + image + `"}]}}}}`
}

// Only Weir reads the policy that allows web into db.
const (
	dbIsClosed = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed, namespace: shop},
  spec: {podSelector: {matchLabels: {app: db}}}}`
	webMayCallDB = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}]}}`
)
