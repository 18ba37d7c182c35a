package follower

import (
	"net/netip"
	"slices"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// service is a Service with its published frontends.
type service struct {
	*workload.Service
	claims    []standin.Claim
	frontends []*standin.Frontend // one for each claim
	outdated  bool

	// pods has the owner of each backend. A deleted pod stays while a slice lists its address.
	pods map[netip.Addr]owner
}

// owner is a pod with the labels that policies see.
type owner struct {
	*workload.Pod
	labels labels.LabelArray
}

func (s *service) dependsOn(pod *workload.Pod) bool {
	isBackend := func(a netip.Addr) bool { return s.pods[a].Pod != nil || slices.Contains(s.Addresses, a) }
	return pod.Namespace == s.Namespace && (s.Selects(pod.Labels) || slices.ContainsFunc(pod.IPs, isBackend))
}

// renew makes the frontends again.
func (s *service) renew(claims []standin.Claim, l lookup) {
	s.claims = claims
	s.outdated = false
	if len(claims) == 0 {
		s.frontends, s.pods = nil, nil
		return
	}

	s.findPods(l)
	former := s.frontends
	s.frontends = nil
	for _, claim := range claims {
		f := &standin.Frontend{Frontend: claim.Frontend, Service: s.Key(), Backends: s.backends(claim)}
		if len(f.Backends) == 0 {
			f.Backends = lastNameServers(former, claim)
		}
		s.frontends = append(s.frontends, f)
	}
}

// lastNameServers returns the backends that a DNS cache had so far. It still answers without them, and a
// pod that lost its rule for the cache would also lose the addresses that it has learned there.
func lastNameServers(former []*standin.Frontend, claim standin.Claim) []standin.Backend {
	for _, f := range former {
		if f.Proto == claim.Proto {
			return f.Backends
		}
	}
	return nil
}

// findPods renews s.pods.
func (s *service) findPods(l lookup) {
	former := s.pods
	s.pods = map[netip.Addr]owner{}

	if len(s.Slices) == 0 { // as in a directory, where no controller writes any
		for a, pod := range l.podsByAddress(s.Namespace) {
			if s.Selects(pod.Labels) {
				s.pods[a] = l.ownerOf(a, pod)
			}
		}
	}

	for _, slice := range s.Slices {
		for _, e := range slice.Endpoints {
			switch pod := l.podOf(s.Namespace, e); {
			case pod != nil:
				s.pods[e.Addr] = l.ownerOf(e.Addr, pod)
			case former[e.Addr].Pod != nil:
				s.pods[e.Addr] = former[e.Addr]
			}
		}
	}
}

// backends includes those that are not ready, so that a denied one closes the frontend before it gets connections.
func (s *service) backends(claim standin.Claim) (out []standin.Backend) {
	add := func(a netip.Addr, port uint16) {
		pod, known := s.pods[a]
		if !known || port == 0 {
			return
		}
		b := standin.Backend{Addr: netip.AddrPortFrom(a, port), Labels: pod.labels}
		if !pod.HostNetwork {
			b.NamedPorts = pod.NamedPorts
		}
		out = append(out, b)
	}

	if len(s.Slices) == 0 {
		for a, pod := range s.pods {
			port, _ := claim.Port.TargetIn(pod.NamedPorts)
			add(a, port)
		}
	}
	for _, slice := range s.Slices {
		port, _ := workload.PortNumber(slice.Ports, claim.Port.Name, claim.Port.Proto)
		for _, e := range slice.Endpoints {
			add(e.Addr, port)
		}
	}
	return out
}

// lookup finds the pods of one namespace in one snapshot of the tables.
type lookup struct {
	*Config
	txn       statedb.ReadTxn
	byAddress map[netip.Addr]*workload.Pod // filled when it is needed
}

func (l *lookup) podOf(namespace string, e workload.ServiceEndpoint) *workload.Pod {
	pod, _, found := l.Tables.Pods.Get(l.txn, tables.PodByKey.Query(e.Pod))
	if found && pod.Namespace == namespace && !pod.Ended() && slices.Contains(pod.IPs, e.Addr) {
		return pod
	}
	return l.podsByAddress(namespace)[e.Addr]
}

func (l *lookup) podsByAddress(namespace string) map[netip.Addr]*workload.Pod {
	if l.byAddress != nil {
		return l.byAddress
	}

	l.byAddress = map[netip.Addr]*workload.Pod{}
	for pod := range l.Tables.PodsOf(l.txn, namespace) {
		for _, a := range pod.IPs {
			if !pod.Ended() {
				l.byAddress[a] = pod
			}
		}
	}
	return l.byAddress
}

// ownerOf returns the pod at an address with the labels by which policies select it.
// It does not filter them: each key that a policy names counts for identities too.
func (l *lookup) ownerOf(a netip.Addr, pod *workload.Pod) owner {
	if pod.HostNetwork {
		return owner{pod, l.nodeLabels(a, pod.Node)}
	}

	parts := labels.Pod{Namespace: pod.Namespace, ServiceAccount: pod.ServiceAccount, Cluster: l.Cluster, Labels: pod.Labels.Map()}
	if namespace, _, found := l.Tables.Namespace(l.txn, pod.Namespace); found {
		parts.NamespaceLabels = namespace.Labels
	}
	return owner{pod, labels.PodLabels(parts)}
}

func (l *lookup) nodeLabels(a netip.Addr, node string) labels.LabelArray {
	out := labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))
	if node == l.Node {
		out = labels.NewLabelArray(labels.Reserved(labels.NameHost))
	}

	apiServer, _, found := l.Tables.Services.Get(l.txn, tables.ServiceByKey.Query(workload.APIServerService))
	if found && slices.Contains(apiServer.Addresses, a) {
		return out.With(labels.Reserved(labels.NameKubeAPIServer))
	}
	return out
}
