package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	systemPath  = "/api/v1/namespaces/kube-system"
	ownPath     = "/apis/" + meshapi.APIVersion + "/"
	callsAtOnce = 8
)

// Agent runs weir beside an agent, and returns its output even if it fails.
type Agent func(ctx context.Context, args ...string) ([]byte, error)

// Cluster is one side of a join.
type Cluster struct {
	API       *kubeclient.Client
	Namespace string           // of Weir
	Agents    map[string]Agent // by node

	// What the user has given; all may be empty.
	Name                string
	Servers             []string
	PodCIDRs, NodeCIDRs []netip.Prefix

	// WithoutControllers means that no controller writes tokens into Secrets, as in a lab.
	WithoutControllers bool
}

// side is a cluster with what was read from it.
type side struct {
	Cluster
	uid      string                       // of kube-system; it tells clusters apart
	settings map[string]map[string]string // by node
	peers    []meshapi.WeirPeer
	names    []string // under which it has joined others

	owners         []metav1.OwnerReference // by which an uninstall removes objects; none without the chart
	singleOperator bool

	nodes         int
	internal      []netip.Addr   // of the nodes
	external      []netip.Addr   // of the nodes that have no internal one
	nodePrefixes  []netip.Prefix // from which the present nodes' pods get their addresses
	podRanges     []netip.Prefix // from which future nodes get such prefixes, as far as known
	serviceRanges []netip.Prefix

	foundServers []string
	authority    []byte // of foundServers; nil: the cluster's own
	notes        []string
}

// setting returns the value that the first agent has. checkAgents makes sure that the others agree.
func (s *side) setting(name string) string { return s.firstSettings()[name] }

func (s *side) firstSettings() map[string]string {
	return s.settings[slices.Min(slices.Collect(maps.Keys(s.settings)))]
}

// settingSinceMesh came in the same release as the mesh. A version would not tell, because whoever builds Weir chooses it.
const settingSinceMesh = "outside-traffic"

// nodesWithOldAgents returns the nodes that would take a peer's pods for outside hosts, and send to them in plaintext.
func (s *side) nodesWithOldAgents() (nodes []string) {
	for node, settings := range s.settings {
		if _, known := settings[settingSinceMesh]; !known {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

func read(ctx context.Context, c Cluster) (*side, error) {
	s := &side{Cluster: c}
	for _, step := range []func(context.Context) error{s.readPeers, s.readChart, s.readSettings, s.readNodes, s.readRanges, s.readServers} {
		if err := step(ctx); err != nil {
			return nil, fmt.Errorf("read the cluster of the context %q: %w", c.API.Context, err)
		}
	}
	return s, nil
}

// identify returns the UID of a cluster, and the names under which it has joined others.
func identify(ctx context.Context, api *kubeclient.Client) (uid string, names []string, _ error) {
	var system corev1.Namespace
	err := api.Get(ctx, systemPath, &system)
	return string(system.UID), mesh.ParseNames(system.Annotations[mesh.NamesAnnotation]), err
}

// listPeers returns none if the cluster lacks the kind.
func listPeers(ctx context.Context, api *kubeclient.Client) ([]meshapi.WeirPeer, error) {
	if served, err := api.Serves(ctx, meshapi.APIVersion, meshapi.PeerResource); !served {
		return nil, err
	}
	return kubeclient.ListAs[meshapi.WeirPeer](ctx, api, meshapi.PeersPath, "")
}

func (s *side) readPeers(ctx context.Context) (err error) {
	s.uid, s.names, err = identify(ctx, s.API)
	if err != nil {
		return err
	}
	s.peers, err = listPeers(ctx, s.API)
	return err
}

// readChart reads the operator's ClusterRole and Deployment. A lab has neither.
func (s *side) readChart(ctx context.Context) error {
	var role metav1.PartialObjectMetadata
	switch err := s.API.Get(ctx, clusterRole(operatorAccount, nil).path(), &role); {
	case err == nil:
		s.owners = []metav1.OwnerReference{{APIVersion: rbacVersion, Kind: "ClusterRole", Name: role.Name, UID: role.UID}}
	case apierrors.IsForbidden(err):
		s.notes = append(s.notes, "an uninstall will not remove its tokens, because you may not read the ClusterRole "+operatorAccount)
	case !apierrors.IsNotFound(err):
		return err
	}

	var operator appsv1.Deployment
	if s.API.Get(ctx, "/apis/apps/v1/namespaces/"+s.Namespace+"/deployments/"+operatorAccount, &operator) == nil {
		s.singleOperator = operator.Spec.Replicas != nil && *operator.Spec.Replicas == 1
	}
	return nil
}

// askAgents returns the JSON that a command prints on each node, and why the other nodes gave none.
func askAgents[T any](ctx context.Context, agents map[string]Agent, args ...string) (answers map[string]T, failures map[string]error) {
	answers = map[string]T{}
	failures = map[string]error{}

	var mu sync.Mutex
	var calls errgroup.Group
	calls.SetLimit(callsAtOnce)
	for node, run := range agents {
		calls.Go(func() error {
			text, err := run(ctx, slices.Concat(args, []string{"--output=json"})...)
			mu.Lock()
			defer mu.Unlock()

			// The exit code may be an answer too, so only the text shows whether there is one.
			var answer T
			if undecoded := json.Unmarshal(text, &answer); undecoded != nil {
				failures[node] = cmp.Or(err, undecoded)
			} else {
				answers[node] = answer
			}
			return nil
		})
	}
	_ = calls.Wait() // failures has the errors
	return answers, failures
}

func (s *side) readSettings(ctx context.Context) error {
	var failures map[string]error
	s.settings, failures = askAgents[map[string]string](ctx, s.Agents, "config", "list")
	silent := slices.Sorted(maps.Keys(failures))

	switch {
	case len(s.Agents) == 0:
		return errors.New("it has no agent; install Weir first")
	case len(s.settings) == 0:
		return fmt.Errorf("no agent tells its settings: %w", failures[silent[0]])
	case len(silent) > 0:
		s.notes = append(s.notes, "the settings of these nodes were not checked, because their agents do not answer: "+spell.FirstFew(silent, 5))
	}
	return nil
}

func (s *side) readNodes(ctx context.Context) error {
	nodes, err := kubeclient.ListAs[corev1.Node](ctx, s.API, "/api/v1/nodes", "")
	s.nodes = len(nodes)

	for _, n := range nodes {
		internal := addressesOf(n, corev1.NodeInternalIP)
		s.internal = append(s.internal, internal...)
		if len(internal) == 0 {
			s.external = append(s.external, addressesOf(n, corev1.NodeExternalIP)...)
		}

		// With a WeirPool, the controller manager may still assign prefixes, which nobody uses.
		if !s.usesPools() {
			s.nodePrefixes = append(s.nodePrefixes, v1alpha1.Prefixes(append(n.Spec.PodCIDRs, n.Spec.PodCIDR))...)
		}
	}
	return err
}

func addressesOf(n corev1.Node, kind corev1.NodeAddressType) (out []netip.Addr) {
	for _, a := range n.Status.Addresses {
		if addr, err := netip.ParseAddr(a.Address); err == nil && a.Type == kind {
			out = append(out, addr.Unmap())
		}
	}
	return out
}

func (s *side) usesPools() bool { return s.setting("ipam") == "cluster-pool" }

func (s *side) readRanges(ctx context.Context) error {
	s.podRanges = slices.Concat(s.PodCIDRs, prefixesIn(s.setting("pod-cidrs")))
	s.serviceRanges = prefixesIn(s.setting("service-cidrs"))

	services, err := kubeclient.ListAs[networkingv1.ServiceCIDR](ctx, s.API, "/apis/networking.k8s.io/v1/servicecidrs", "")
	if err != nil {
		return err
	}
	for _, service := range services {
		s.serviceRanges = append(s.serviceRanges, v1alpha1.Prefixes(service.Spec.CIDRs)...)
	}

	switch {
	case s.usesPools():
		return s.readPools(ctx)
	case len(s.podRanges) == 0:
		return s.readClusterCIDR(ctx)
	}
	return nil
}

func (s *side) readPools(ctx context.Context) error {
	pools, unlistedPools := kubeclient.ListAs[v1alpha1.WeirPool](ctx, s.API, ownPath+"weirpools", "")
	for _, pool := range pools {
		for _, family := range []*v1alpha1.Range{pool.Spec.IPv4, pool.Spec.IPv6} {
			if family != nil {
				s.podRanges = append(s.podRanges, v1alpha1.Prefixes(family.CIDRs)...)
			}
		}
	}

	nodes, unlistedNodes := kubeclient.ListAs[v1alpha1.WeirNode](ctx, s.API, ownPath+"weirnodes", "")
	for _, n := range nodes {
		s.nodePrefixes = append(s.nodePrefixes, v1alpha1.Prefixes(n.Status.PodCIDRs)...)
	}
	return errors.Join(unlistedPools, unlistedNodes)
}

// readClusterCIDR finds the range where the controller manager runs as a pod, as with kubeadm, RKE2 and Talos.
func (s *side) readClusterCIDR(ctx context.Context) error {
	pods, err := kubeclient.ListAs[corev1.Pod](ctx, s.API, systemPath+"/pods", "")
	for _, pod := range pods {
		for _, c := range pod.Spec.Containers {
			for _, word := range slices.Concat(c.Command, c.Args) {
				if list, ok := strings.CutPrefix(word, "--cluster-cidr="); ok && c.Name == "kube-controller-manager" {
					s.podRanges = append(s.podRanges, prefixesIn(list)...)
				}
			}
		}
	}
	return err
}

// readServers prefers the kubeconfig's address, which outlasts a change of the machines behind it.
func (s *side) readServers(ctx context.Context) error {
	address, authority := s.API.Server()
	s.authority = authority
	if authority != nil && servesOthers(address) {
		s.foundServers = []string{address}
		return nil
	}

	const path = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	lists, err := kubeclient.ListAs[discoveryv1.EndpointSlice](ctx, s.API, path, discoveryv1.LabelServiceName+"=kubernetes")
	for _, list := range lists {
		if len(list.Ports) == 0 || list.Ports[0].Port == nil {
			continue
		}
		port := strconv.Itoa(int(*list.Ports[0].Port))
		for _, e := range list.Endpoints {
			for _, host := range e.Addresses {
				s.foundServers = append(s.foundServers, "https://"+net.JoinHostPort(host, port))
			}
		}
	}
	return err
}

// servesOthers reports whether another cluster could use the URL of an API server. It cannot use one on the user's own
// machine, as with kind. Nor can it use one with a path, which is that of a proxy such as Rancher's, and takes no token of
// a service account.
func servesOthers(server string) bool {
	u, err := url.Parse(server)
	if err != nil || u.Path != "" {
		return false
	}
	addr, _ := netip.ParseAddr(u.Hostname()) // a name is no address
	return u.Hostname() != "localhost" && !addr.IsLoopback() && !addr.IsUnspecified()
}
