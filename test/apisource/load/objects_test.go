package load

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

// The shape of a cluster. Pod i belongs to app i/podsOfApp and runs on node i/podsOfNode.
const podsOfApp, podsOfNode, appsOfNamespace = 10, 100, 10

func namespaceOf(app int) string { return fmt.Sprint("team-", app/appsOfNamespace) }
func podName(i int) string       { return fmt.Sprintf("app-%d-7d4b9c6f5-%05x", i/podsOfApp, i) }
func uidOf(i int) string         { return fmt.Sprintf("00000000-0000-4000-8000-%012x", i) }

func podAddress(i int) netip.Addr {
	node := i / podsOfNode
	return netip.AddrFrom4([4]byte{10, byte(128 + node>>8), byte(node), byte(2 + i%podsOfNode)})
}

func nodeAddress(node int) netip.Addr {
	return netip.AddrFrom4([4]byte{172, 20, byte(1 + node/250), byte(1 + node%250)})
}

// managedFields is as long as those of a controller and a kubelet.
var managedFields = func() string {
	var fields []string
	for i := range 45 {
		fields = append(fields, fmt.Sprintf(`"f:someFieldOfTheObject%d":{".":{}}`, i))
	}
	entry := `{"manager":%q,"operation":"Update","apiVersion":"v1","time":"2026-01-01T00:00:00Z","fieldsType":"FieldsV1","fieldsV1":{"f:spec":{` + strings.Join(fields, ",") + `}}}`
	return `"managedFields":[` + fmt.Sprintf(entry, "controller") + "," + fmt.Sprintf(entry, "kubelet") + "]"
}()

func repeated(n int, item func(int) string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = item(i)
	}
	return strings.Join(items, ",")
}

func conditions(types ...string) string {
	return repeated(len(types), func(i int) string {
		return fmt.Sprintf(`{"type":%q,"status":"True","lastTransitionTime":"2026-01-01T00:00:00Z"}`, types[i])
	})
}

func podLabels(app int) map[string]string {
	return map[string]string{"app": fmt.Sprint("app-", app), "app.kubernetes.io/part-of": "shop", "version": "v1", "pod-template-hash": "7d4b9c6f5"}
}

// podObject has about 6 KB, as the pod of an ordinary Deployment.
func podObject(i int) string {
	app := i / podsOfApp
	ls, _ := json.Marshal(podLabels(app))
	env := repeated(12, func(k int) string {
		return fmt.Sprintf(`{"name":"SOME_SETTING_%d","value":"a value of ordinary length"}`, k)
	})
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Pod","metadata":{"namespace":%q,"name":%q,"uid":%q,"labels":%s,"annotations":{"prometheus.io/scrape":"true"},
"ownerReferences":[{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"app-%d-7d4b9c6f5","uid":%[3]q,"controller":true}],%[6]s},
"spec":{"nodeName":"node-%d","serviceAccountName":"default","containers":[{"name":"app","image":"example.test/app:1.2.3","env":[%s],
"ports":[{"name":"http","containerPort":8080}],"resources":{"requests":{"cpu":"100m","memory":"128Mi"}},"readinessProbe":{"httpGet":{"path":"/ready","port":8080}}}]},
"status":{"phase":"Running","hostIP":%q,"podIP":%q,"podIPs":[{"ip":%[10]q}],"conditions":[%s],
"containerStatuses":[{"name":"app","ready":true,"image":"example.test/app:1.2.3","imageID":"example.test/app@sha256:%064[12]x","containerID":"containerd://%064[12]x"}]}}`,
		namespaceOf(app), podName(i), uidOf(i), ls, app, managedFields, i/podsOfNode, env, nodeAddress(i/podsOfNode), podAddress(i),
		conditions("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"), i)
}

func remoteNode(node int) string {
	return nodeObject(fmt.Sprint("node-", node), nodeAddress(node), netip.PrefixFrom(podAddress(node*podsOfNode), 24).Masked())
}

func nodeObject(name string, address netip.Addr, pods netip.Prefix) string {
	images := repeated(30, func(k int) string {
		return fmt.Sprintf(`{"names":["example.test/image@sha256:%064x"],"sizeBytes":1000}`, k)
	})
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Node","metadata":{"name":%q,"uid":"of-%[1]s","labels":{"kubernetes.io/hostname":%[1]q,"topology.kubernetes.io/zone":"a"},%s},
"spec":{"podCIDR":%q,"podCIDRs":[%[3]q]},"status":{"addresses":[{"type":"InternalIP","address":%q}],"conditions":[%s],"images":[%s]}}`,
		name, managedFields, pods, address, conditions("Ready"), images)
}

func serviceObject(app int) string {
	return fmt.Sprintf(`{"metadata":{"name":"app-%d"},"spec":{"selector":{"app":"app-%[1]d"},"ports":[{"name":"http","port":80,"targetPort":"http"}]}}`, app)
}

// endpointsOf lists the pods of an app. All but the first are always ready.
func endpointsOf(app int, firstIsReady bool) string {
	return `"endpoints":[` + repeated(podsOfApp, func(k int) string {
		i := app*podsOfApp + k
		return fmt.Sprintf(`{"addresses":[%q],"conditions":{"ready":%t},"nodeName":"node-%d","zone":"a","targetRef":{"kind":"Pod","namespace":%q,"name":%q,"uid":%q}}`,
			podAddress(i), k > 0 || firstIsReady, i/podsOfNode, namespaceOf(app), podName(i), uidOf(i))
	}) + "]"
}

func sliceObject(app int) string {
	return fmt.Sprintf(`{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice","metadata":{"namespace":%q,"name":"app-%d","uid":"slice-%[2]d","labels":{"kubernetes.io/service-name":"app-%[2]d"}},
"addressType":"IPv4","ports":[{"name":"http","port":8080,"protocol":"TCP"}],%s}`, namespaceOf(app), app, endpointsOf(app, true))
}

// ingressFrom allows one port to one app of the same namespace.
func ingressFrom(app string, port int) string {
	return fmt.Sprintf(`"ingress":[{"from":[{"podSelector":{"matchLabels":{"app":%q}}}],"ports":[{"protocol":"UDP","port":%d}]}]`, app, port)
}

func policyObject(app int) string {
	return fmt.Sprintf(`{"apiVersion":"networking.k8s.io/v1","kind":"NetworkPolicy","metadata":{"namespace":%q,"name":"app-%d","uid":"policy-%[2]d"},
"spec":{"podSelector":{"matchLabels":{"app":"app-%[2]d"}},"policyTypes":["Ingress"],%s}}`, namespaceOf(app), app, ingressFrom(fmt.Sprint("app-", app^1), 8080))
}

func labelSet(app int) labels.LabelArray {
	set, _ := labels.DefaultFilter().Split(labels.PodLabels(labels.Pod{Cluster: "default", Namespace: namespaceOf(app), ServiceAccount: "default", Labels: podLabels(app)}))
	return set
}

func numberOf(app int) uint32 { return uint32(identity.MinimalNumericIdentity) + uint32(app) }

func ownObject(kind, name string, spec any) string {
	text, _ := json.Marshal(spec)
	return fmt.Sprintf(`{"apiVersion":"weir.net/v1alpha1","kind":%q,"metadata":{"name":%q,"uid":%[2]q},"spec":%s}`, kind, name, text)
}

// entryOf returns what the agent of its node publishes about a pod, while that has the labels of an app.
func entryOf(i, labelledAs int) v1alpha1.Endpoint {
	app := i / podsOfApp
	return v1alpha1.Endpoint{
		Addresses: []string{podAddress(i).String()},
		Identity:  numberOf(labelledAs),
		Set:       store.SetName(labelSet(labelledAs)),
		Pod:       namespaceOf(app) + "/" + podName(i),
		UID:       uidOf(i),
		Ports:     []v1alpha1.Port{{Name: "http", Proto: "TCP", Port: 8080}},
		Description: k8s.Describe(&workload.Pod{
			Workload:       fmt.Sprint("Deployment/app-", app),
			Labels:         workload.LabelsOf(podLabels(labelledAs)),
			ServiceAccount: "default",
		}),
	}
}

// publishedObjects returns, by their keys in etcd, what the agent of a node writes to the store crd.
func publishedObjects(node int) map[string]string {
	out, spec := map[string]string{}, v1alpha1.SliceSpec{Node: fmt.Sprint("node-", node)}
	out["weir.net/weirnodes/"+spec.Node] = ownObject("WeirNode", spec.Node, v1alpha1.NodeSpec{Policies: map[string]string{"CiliumNetworkPolicy": "1"}})
	for k := range podsOfNode {
		i := node*podsOfNode + k
		app := i / podsOfApp
		set := labelSet(app)
		name := "i-" + store.SetName(set)
		out["weir.net/weiridentities/"+name] = ownObject("WeirIdentity", name, v1alpha1.IdentitySpec{Number: numberOf(app), Labels: set.Strings()})
		claim := v1alpha1.NumberClaim(numberOf(app))
		out["weir.net/weirclaims/"+claim] = ownObject("WeirClaim", claim, v1alpha1.ClaimSpec{Holder: name})
		spec.Endpoints = append(spec.Endpoints, entryOf(i, app))
		if len(spec.Endpoints) == v1alpha1.SliceSize || k == podsOfNode-1 {
			name := fmt.Sprint(spec.Node, "-", k/v1alpha1.SliceSize)
			out["weir.net/weirendpointslices/"+name], spec.Endpoints = ownObject("WeirEndpointSlice", name, spec), nil
		}
	}
	return out
}
