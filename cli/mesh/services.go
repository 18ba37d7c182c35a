package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Service is a global Service or a ServiceImport, as this cluster has it.
type Service struct {
	Name   string   `json:"name"` // namespace/name
	Kind   string   `json:"kind"` // global or import
	Local  Backends `json:"local"`
	OfPeer Backends `json:"peer"`

	ofOtherPeers Backends
	doubts       []string // why backends of the peer may fail clients
}

func (s Service) title() string {
	if s.Kind == "import" {
		return "the ServiceImport " + s.Name
	}
	return "the Service " + s.Name
}

func (s Service) worksWithoutPeer() bool { return s.Local.canServe() || s.ofOtherPeers.canServe() }

// Backends counts the backends in one cluster, in the Service's first IP family.
type Backends struct {
	Ready    int `json:"ready"`
	Standby  int `json:"standby"`
	NotReady int `json:"notReady"`
}

func (b Backends) canServe() bool { return b.Ready+b.Standby > 0 }

func (b Backends) String() string {
	text := fmt.Sprint(b.Ready, " ready")
	if b.Standby > 0 {
		text += fmt.Sprintf(", %d on standby", b.Standby)
	}
	if b.NotReady > 0 {
		text += fmt.Sprintf(", %d not ready", b.NotReady)
	}
	return text
}

func (b *Backends) add(s discoveryv1.EndpointSlice) {
	standby := servicemark.Listed(s.Annotations, servicemark.StandbyAnnotation)
	for _, e := range s.Endpoints {
		switch {
		case e.Conditions.Ready == nil || *e.Conditions.Ready:
			b.Ready++
		case standby[cmp.Or(e.Addresses...)]:
			b.Standby++
		default:
			b.NotReady++
		}
	}
}

func listServices(ctx context.Context, api *kubeclient.Client) ([]corev1.Service, error) {
	if api == nil {
		return nil, errors.New("it was not asked")
	}
	return kubeclient.ListAs[corev1.Service](ctx, api, "/api/v1/services", "")
}

// readServices returns all Services of a cluster, and the shared ones with the backends of a peer.
func readServices(ctx context.Context, api *kubeclient.Client, peer string) (all []corev1.Service, shared []Service, _ error) {
	all, unlisted := listServices(ctx, api)
	backends, err := kubeclient.ListAs[discoveryv1.EndpointSlice](ctx, api, "/apis/discovery.k8s.io/v1/endpointslices", "")
	return all, sharedServices(peer, all, backends), cmp.Or(unlisted, err)
}

// addServices adds the Services that are shared with the peer, and their warnings. there is nil if the peer is out of
// reach.
func (p *Peer) addServices(ctx context.Context, here, there *kubeclient.Client) {
	own, shared, err := readServices(ctx, here, p.Name)
	if err != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("the shared Services (%v)", err))
		return
	}
	p.Services = shared
	p.Warnings = slices.Concat(p.Warnings, withoutBackends(shared), doubtedBackends(shared, p.Name))

	theirs, err := listServices(ctx, there)
	if err != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("which Services are global in %s (%v)", p.Name, err))
		return
	}
	for _, name := range onlyGlobalIn(own, theirs) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the Service %s is global here but not in %s, so they share no backends", name, p.Name))
	}
	for _, name := range onlyGlobalIn(theirs, own) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the Service %s is global in %s but not here, so they share no backends", name, p.Name))
	}
}

// AddVerdicts takes the descriptions of the Services whose clients the other cluster denies, or why these are not known.
func (p *Peer) AddVerdicts(broken []string, err error) {
	const unchecked = "whether the policies of all clusters admit the clients of %s (%v); weir why --live shows that"
	if err != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf(unchecked, "these Services", err))
		return
	}
	p.Warnings = append(p.Warnings, broken...)

	var onlyRemote []string
	for _, s := range p.Services {
		if s.Local == (Backends{}) && s.OfPeer.canServe() {
			onlyRemote = append(onlyRemote, s.Name)
		}
	}
	if len(onlyRemote) > 0 {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf(unchecked, spell.FirstFew(onlyRemote, 5), "no local backend shows who they are"))
	}
}

func withoutBackends(shared []Service) (warnings []string) {
	for _, s := range shared {
		if !s.OfPeer.canServe() && !s.worksWithoutPeer() {
			warnings = append(warnings, s.title()+" has no ready backend, here or from a peer; check its pods")
		}
	}
	return warnings
}

func isGlobal(s corev1.Service) bool {
	global, _ := meshapi.Sharing(s.Annotations)
	return global
}

func keyOf(s corev1.Service) string { return s.Namespace + "/" + s.Name }

func onlyGlobalIn(these, others []corev1.Service) (names []string) {
	matched := map[string]bool{}
	for _, s := range others {
		matched[keyOf(s)] = isGlobal(s)
	}
	for _, s := range these {
		if isGlobal(s) && !matched[keyOf(s)] {
			names = append(names, keyOf(s))
		}
	}
	return names
}

func sharedServices(peer string, all []corev1.Service, backends []discoveryv1.EndpointSlice) (shared []Service) {
	slicesOf := map[string][]discoveryv1.EndpointSlice{}
	for _, s := range backends {
		key := s.Namespace + "/" + s.Labels[discoveryv1.LabelServiceName]
		slicesOf[key] = append(slicesOf[key], s)
	}

	for _, s := range all {
		row := Service{Name: keyOf(s), Kind: "global"}
		if s.Labels[servicemark.Label] == servicemark.ClusterSet {
			row = Service{Name: s.Namespace + "/" + s.Labels[servicemark.ImportLabel], Kind: "import"}
		} else if !isGlobal(s) || s.Spec.Type == corev1.ServiceTypeExternalName {
			continue
		}

		// An import has all families of this cluster, also those that nobody exports.
		own := slicesOf[keyOf(s)]
		for _, family := range s.Spec.IPFamilies {
			if row.count(peer, own, discoveryv1.AddressType(family)) {
				break
			}
		}
		shared = append(shared, row)
	}
	return shared
}

// count adds the backends of one family, and reports whether there are any.
func (s *Service) count(peer string, all []discoveryv1.EndpointSlice, family discoveryv1.AddressType) bool {
	for _, slice := range all {
		switch from := slice.Labels[servicemark.PeerLabel]; {
		case slice.AddressType != family:
		case from == "":
			s.Local.add(slice)
		case from == peer:
			s.OfPeer.add(slice)
			s.addDoubts(slice)
		default:
			s.ofOtherPeers.add(slice)
		}
	}
	return s.Local != Backends{} || s.OfPeer != Backends{} || s.ofOtherPeers != Backends{}
}
