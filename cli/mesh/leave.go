package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// settle is the time for an operator's writes that are on their way.
	settle = time.Second
	// sweepLimit is the time after which copies that keep appearing are an error.
	sweepLimit = time.Minute
)

// collection is the objects of a kind in all namespaces.
type collection struct{ root, resource string }

var (
	// Slices go before the identities that they name.
	copyKinds = []collection{
		{"/apis/discovery.k8s.io/v1", "endpointslices"},
		{ownPath, "weirendpointslices"},
		{ownPath, meshapi.NodeResource},
		{ownPath, "weiridentities"},
	}
	accessKinds = []collection{
		{"/apis/" + rbacVersion, "clusterrolebindings"},
		{"/apis/" + rbacVersion, "rolebindings"},
		{"/apis/" + rbacVersion, "roles"},
		{"/api/v1", "secrets"},
		{"/api/v1", "serviceaccounts"},
	}
)

// deleteAll deletes the objects that a selector matches, and reports whether there were any.
func deleteAll(ctx context.Context, api *kubeclient.Client, kinds []collection, selector string) (found bool, _ error) {
	for _, k := range kinds {
		all, err := kubeclient.ListAs[metav1.PartialObjectMetadata](ctx, api, path.Join(k.root, k.resource), selector)
		if err != nil {
			return found, fmt.Errorf("list the %s: %w", k.resource, err)
		}

		paths := map[string]bool{}
		for _, o := range all {
			if o.Namespace == "" {
				paths[path.Join(k.root, k.resource)] = true
			} else {
				paths[path.Join(k.root, "namespaces", o.Namespace, k.resource)] = true
			}
		}

		for p := range paths {
			found = true
			if err := api.Delete(ctx, p, selector); err != nil {
				return found, fmt.Errorf("delete the %s: %w", k.resource, err)
			}
		}
	}
	return found, nil
}

// remove deletes all that one cluster has of a peer, and reports whether there was anything.
func remove(ctx context.Context, api *kubeclient.Client, name string) (found bool, _ error) {
	peers, err := listPeers(ctx, api)
	if err != nil {
		return false, fmt.Errorf("list the peers: %w", err)
	}

	found = slices.ContainsFunc(peers, named(name))
	if found {
		if err := api.Delete(ctx, meshapi.PeersPath+"/"+name, ""); err != nil {
			return true, fmt.Errorf("delete the WeirPeer: %w", err)
		}
	}

	hadAccess, err := deleteAll(ctx, api, accessKinds, accessLabel+"="+name)
	if err != nil {
		return true, err
	}
	hadCopies, err := deleteCopies(ctx, api, name)
	if err != nil {
		return true, err
	}
	return found || hadAccess || hadCopies, deleteShared(ctx, api)
}

func named(name string) func(meshapi.WeirPeer) bool {
	return func(p meshapi.WeirPeer) bool { return p.Name == name }
}

// deleteCopies does the work of the operator, which may be down. If it runs, it may not have seen the deletion yet.
func deleteCopies(ctx context.Context, api *kubeclient.Client, name string) (found bool, _ error) {
	for deadline := time.Now().Add(sweepLimit); time.Now().Before(deadline); found = true {
		if !wait.Sleep(ctx, settle) {
			return found, ctx.Err()
		}
		if again, err := deleteAll(ctx, api, copyKinds, meshapi.PeerLabel+"="+name); err != nil || !again {
			return found, err
		}
	}
	return true, errors.New("its copies keep coming back; if a tool such as Argo CD has made the WeirPeer, remove it there")
}

func readerAccounts(ctx context.Context, api *kubeclient.Client) ([]metav1.PartialObjectMetadata, error) {
	return kubeclient.ListAs[metav1.PartialObjectMetadata](ctx, api, "/api/v1/serviceaccounts", accessLabel)
}

// deleteShared removes the peers' ServiceImports, the CRDs and the shared rights, unless another peer has a WeirPeer or an account.
func deleteShared(ctx context.Context, api *kubeclient.Client) error {
	peers, unlistedPeers := listPeers(ctx, api)
	accounts, unlistedAccounts := readerAccounts(ctx, api)
	if err := errors.Join(unlistedPeers, unlistedAccounts); err != nil || len(peers)+len(accounts) > 0 {
		return err
	}

	if err := deletePeersImports(ctx, api); err != nil {
		return err
	}
	for _, o := range slices.Backward(sharedObjects("")) {
		if err := api.Delete(ctx, o.path(), ""); err != nil {
			return fmt.Errorf("delete the %s: %w", o, err)
		}
	}

	// Kubernetes deletes a CRD in the background, and a new join must not write into it.
	return await(ctx, sweepLimit, func() error {
		crds, err := kubeclient.ListAs[metav1.PartialObjectMetadata](ctx, api, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", v1alpha1.SchemaLabel)
		for _, crd := range crds {
			if crd.DeletionTimestamp != nil {
				return fmt.Errorf("the CRD %s does not go; see whether its objects have finalizers", crd.Name)
			}
		}
		return err
	})
}

// Parting is the result of Leave.
type Parting struct {
	Peer    string `json:"peer"`
	Context string `json:"context"`
	// KnownAs is the peer's name for this cluster, and PeerContext the context of the peer; both may be unknown.
	KnownAs     string `json:"knownAs,omitempty"`
	PeerContext string `json:"peerContext,omitempty"`
	// PeerProblem says why the peer still has its objects for this cluster; empty: they are gone too.
	PeerProblem string `json:"peerProblem,omitempty"`
	// Warnings name the Services that stop working.
	Warnings []string `json:"warnings,omitempty"`
	// DryRun means that nothing was removed.
	DryRun bool `json:"dryRun,omitempty"`
}

// LeaveOptions may be empty.
type LeaveOptions struct {
	PeerContext string // the default is the context of the join
	DryRun      bool
}

// Leave removes a peer from a cluster. It then tries to remove the cluster from the peer, which connect reaches
// by a context.
func Leave(ctx context.Context, api *kubeclient.Client, name string, o LeaveOptions, connect Connect) (Parting, error) {
	parting := Parting{Peer: name, Context: api.Context, DryRun: o.DryRun}
	if !IsName(name) {
		return parting, fmt.Errorf("%q is no name of a peer; weir mesh status lists them", name)
	}

	own, _, err := identify(ctx, api)
	if err != nil {
		return parting, err
	}
	peers, err := listPeers(ctx, api)
	if err != nil {
		return parting, fmt.Errorf("list the peers: %w", err)
	}

	var peer meshapi.WeirPeer
	if i := slices.IndexFunc(peers, named(name)); i >= 0 {
		peer = peers[i]
	}
	parting.KnownAs = peer.Status.KnownAs
	parting.PeerContext = cmp.Or(o.PeerContext, joinContext(peer), name)

	found, err := parting.removeFrom(ctx, api, name)
	if err != nil {
		return parting, fmt.Errorf("remove %s from the context %q: %w; repeat the command when that is mended", name, api.Context, err)
	}
	if !found {
		return parting, noSuchPeer(api.Context, name, peers)
	}

	other, err := connectToPeer(ctx, connect, parting.PeerContext, peer)
	if err == nil {
		err = parting.removeFromPeer(ctx, other, own)
	}
	if err != nil {
		parting.PeerProblem = err.Error()
	}
	return parting, nil
}

// removeFrom notes what one cluster loses with a peer, and then removes that peer.
func (p *Parting) removeFrom(ctx context.Context, api *kubeclient.Client, name string) (found bool, _ error) {
	if _, shared, err := readServices(ctx, api, name); err != nil {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Services of the context %q may lose their last backends: %v", api.Context, err))
	} else {
		p.Warnings = append(p.Warnings, losingLastBackends(shared, api.Context)...)
	}

	if p.DryRun {
		peers, err := listPeers(ctx, api)
		return slices.ContainsFunc(peers, named(name)), err
	}
	return remove(ctx, api, name)
}

func losingLastBackends(shared []Service, context string) (warnings []string) {
	for _, s := range shared {
		if s.OfPeer.canServe() && !s.worksWithoutPeer() {
			warnings = append(warnings, fmt.Sprintf("%s of the context %q loses its last ready backends", s.title(), context))
		}
	}
	return warnings
}

func noSuchPeer(context, name string, peers []meshapi.WeirPeer) error {
	var names []string
	for _, p := range peers {
		names = append(names, p.Name)
	}
	return fmt.Errorf("the context %q has no peer %s; its peers are: %s", context, name, cmp.Or(strings.Join(names, ", "), "none"))
}

// removeFromPeer finds this cluster among the peer's own peers by its UID.
func (p *Parting) removeFromPeer(ctx context.Context, peer *kubeclient.Client, ownUID string) error {
	peers, err := listPeers(ctx, peer)
	for _, known := range peers {
		if known.Annotations[uidAnnotation] == ownUID {
			_, err := p.removeFrom(ctx, peer, known.Name)
			return err
		}
	}
	if err != nil {
		return err
	}

	accounts, err := readerAccounts(ctx, peer)
	if err == nil && len(peers)+len(accounts) > 0 {
		return errors.New("none of its peers is known to be this cluster")
	}
	return err
}
