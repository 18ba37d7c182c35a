package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/klog/v2"
	"k8s.io/streaming/pkg/httpstream/wsstream"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/kubeclient"
)

// apiServer stands in for one that has an estate on one node. It stores nothing, and its lists have one page.
type apiServer struct {
	sockets   map[string]string // of the agent, by their names for weir dial-stdio
	discovery map[string]any    // by path
	objects   map[string][]storedObject
}

type storedObject struct {
	metav1.PartialObjectMetadata
	text json.RawMessage
}

// serveAPI serves an input until ctx ends, and returns the path of a kubeconfig. dir has the sockets of the agent.
func serveAPI(ctx context.Context, dir string, in input) (kubeconfig string, err error) {
	s := &apiServer{
		sockets:   map[string]string{kubeclient.RESTSocket: filepath.Join(dir, restSocket), kubeclient.FlowsSocket: filepath.Join(dir, flowsSocket)},
		discovery: map[string]any{"/api": metav1.APIVersions{Versions: []string{"v1"}}, "/version": map[string]string{"gitVersion": "v1.34.0"}},
		objects:   map[string][]storedObject{},
	}
	files := in.objects()
	files["running"] = in.runningObjects()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		for _, o := range files[name] {
			if err := s.add(o); err != nil {
				return "", fmt.Errorf("%s %s: %w", o.kind, o.name, err)
			}
		}
	}

	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // wsstream would log the end of each exec
	server := httptest.NewServer(s)
	context.AfterFunc(ctx, server.Close)
	kubeconfig = filepath.Join(dir, "kubeconfig")
	const config = "{current-context: bench, clusters: [{name: bench, cluster: {server: %q}}], contexts: [{name: bench, context: {cluster: bench}}]}"
	return kubeconfig, os.WriteFile(kubeconfig, fmt.Appendf(nil, config, server.URL), 0o600)
}

// add stores an object. The first of a kind also makes the server offer that kind.
func (s *apiServer) add(o object) (err error) {
	var stored storedObject
	if stored.text, err = yaml.YAMLToJSON([]byte(o.text)); err != nil {
		return err
	}
	if err := json.Unmarshal(stored.text, &stored.PartialObjectMetadata); err != nil {
		return err
	}

	resource, _ := meta.UnsafeGuessKindToResource(stored.GroupVersionKind())
	root := "/apis/" + stored.APIVersion
	if resource.Group == "" {
		root = "/api/v1"
	}
	collection := root + "/" + resource.Resource
	s.objects[collection] = append(s.objects[collection], stored)
	if len(s.objects[collection]) > 1 {
		return nil
	}

	resources, isKnown := s.discovery[root].(metav1.APIResourceList)
	resources.GroupVersion = stored.APIVersion
	resources.APIResources = append(resources.APIResources, metav1.APIResource{Name: resource.Resource, Kind: o.kind, Namespaced: o.namespace != ""})
	s.discovery[root] = resources

	if !isKnown && resource.Group != "" {
		groups, _ := s.discovery["/apis"].(metav1.APIGroupList)
		versions := []metav1.GroupVersionForDiscovery{{GroupVersion: stored.APIVersion, Version: resource.Version}}
		groups.Groups = append(groups.Groups, metav1.APIGroup{Name: resource.Group, Versions: versions})
		s.discovery["/apis"] = groups
	}
	return nil
}

// ServeHTTP ignores the errors of writes, because the command may have been stopped.
func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch answer, isDiscovery := s.discovery[r.URL.Path]; {
	case path.Base(r.URL.Path) == "exec":
		s.exec(w, r)
	case r.Method != http.MethodGet: // a dry run
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	case isDiscovery:
		_ = json.NewEncoder(w).Encode(answer)
	case r.FormValue("limit") == "":
		http.NotFound(w, r)
	default:
		_ = json.NewEncoder(w).Encode(map[string]any{"items": s.list(r)})
	}
}

func (s *apiServer) list(r *http.Request) (items []json.RawMessage) {
	collection, namespace := r.URL.Path, ""
	if root, rest, found := strings.Cut(collection, "/namespaces/"); found {
		collection, namespace = root+"/"+path.Base(rest), path.Dir(rest)
	}

	selector, err := labels.Parse(r.FormValue("labelSelector"))
	for _, o := range s.objects[collection] {
		if err == nil && selector.Matches(labels.Set(o.Labels)) && (namespace == "" || namespace == o.Namespace) {
			items = append(items, o.text)
		}
	}
	return items
}

// exec does what weir dial-stdio would do in the agent's pod. It runs no other command.
func (s *apiServer) exec(w http.ResponseWriter, r *http.Request) {
	const stdin, stdout = 0, 1
	command := r.URL.Query()["command"]
	agent, err := new(net.Dialer).DialContext(r.Context(), "unix", s.sockets[command[len(command)-1]])
	if err != nil {
		http.Error(w, "the stand-in runs only "+kubeclient.DialCommand, http.StatusNotImplemented)
		return
	}
	defer func() { _ = agent.Close() }()

	channels := []wsstream.ChannelType{wsstream.ReadChannel, wsstream.WriteChannel, wsstream.WriteChannel, wsstream.WriteChannel}
	conn := wsstream.NewConn(map[string]wsstream.ChannelProtocolConfig{"v5.channel.k8s.io": {Binary: true, Channels: channels}})
	_, streams, err := conn.Open(w, r)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()

	go func() { _, _ = io.Copy(streams[stdout], io.MultiReader(strings.NewReader(kubeclient.Greeting), agent)) }()
	_, _ = io.Copy(agent, streams[stdin])
}

const (
	nodeSpec = `spec: {podCIDRs: [10.244.0.0/16]}
status:
  addresses: [{type: InternalIP, address: 192.0.2.1}]
  conditions: [{type: Ready, status: "True"}]
  nodeInfo: {operatingSystem: linux, architecture: amd64, kernelVersion: 6.12.0, containerRuntimeVersion: "containerd://2.1.0", kubeletVersion: v1.34.0}
`
	agentSpec = `  labels: {app.kubernetes.io/name: weir}
spec: {nodeName: n1, hostNetwork: true, containers: [{name: agent, image: weir}]}
status: {phase: Running, podIPs: [{ip: 192.0.2.1}], conditions: [{type: Ready, status: "True"}]}
`
	podSpec = `  labels: {app: %[1]s, pod-template-hash: 5d8f7c9b6}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: %[1]s-5d8f7c9b6, uid: of-%[1]s, controller: true}]
spec:
  nodeName: n1
  containers: [{name: main, image: "registry.example.com/%[1]s:1.4.2", ports: [{name: metrics, containerPort: %[2]d}]}]
status: {phase: Running, podIP: %[3]s, podIPs: [{ip: %[3]s}], conditions: [{type: Ready, status: "True"}]}
`
	sliceSpec = `  labels: {kubernetes.io/service-name: %s}
addressType: IPv4
ports: [{port: %d, protocol: %s}]
endpoints: [{addresses: [%s], nodeName: n1, targetRef: {kind: Pod, namespace: %s, name: %s}}]
`
)

// runningObjects returns those that a cluster has beside the manifests.
func (e *estate) runningObjects() []object {
	all := []object{newObject("v1", "Node", "", "n1", nodeSpec), newObject("v1", "Pod", kubeclient.DefaultNamespace, "weir-n1", agentSpec)}
	for _, w := range e.all {
		pod := path.Base(w.pod())
		all = append(all, newObject("v1", "Pod", w.namespace, pod, fmt.Sprintf(podSpec, w.name, metricsPort, w.addr)))
		if w.port != 0 {
			spec := fmt.Sprintf(sliceSpec, w.name, w.port, protocolOf(w.port), w.addr, w.namespace, pod)
			all = append(all, newObject("discovery.k8s.io/v1", "EndpointSlice", w.namespace, w.name, spec))
		}
	}
	return all
}
