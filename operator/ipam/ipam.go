package ipam

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// retryAfter is the time after which a node with a problem is looked at again, if neither it nor a pool has changed.
const retryAfter = 30 * time.Second

// Allocator is the controller.
type Allocator struct {
	client *k8s.Client
	caches k8s.Caches
	pools  *k8s.Cache[v1alpha1.WeirPool]

	tried   []string // resource versions of the waiting nodes and the pools
	triedAt time.Time
}

// New starts a cache in the group.
func New(ctx context.Context, group *sync.WaitGroup, c *k8s.Client, shared k8s.Caches) *Allocator {
	return &Allocator{client: c, caches: shared, pools: c.Own().Pools.Cache(ctx, group)}
}

// Waiting returns the nodes that wait for prefixes.
func Waiting(nodes []*v1alpha1.WeirNode) []*v1alpha1.WeirNode {
	return slices.DeleteFunc(nodes, func(n *v1alpha1.WeirNode) bool { return n.Spec.Pool == "" || len(n.Status.PodCIDRs) > 0 })
}

// Sync takes the next step for each waiting node. It sends no request if nothing has changed.
func (a *Allocator) Sync(ctx context.Context) error {
	nodes, errNodes := a.caches.Agents.Shared()
	pools, errPools := a.pools.All()
	var versions []string
	for _, n := range Waiting(nodes) {
		versions = append(versions, n.ResourceVersion)
	}
	if err := errors.Join(errNodes, errPools); err != nil || len(versions) == 0 {
		return err
	}
	for _, p := range pools {
		versions = append(versions, p.ResourceVersion)
	}
	if slices.Sort(versions); slices.Equal(versions, a.tried) && time.Since(a.triedAt) < retryAfter {
		return nil
	}
	if slices.Equal(versions, a.tried) && a.keepTheirProblems(ctx) {
		a.triedAt = time.Now()
		return nil
	}
	settled, err := a.round(ctx)
	if !settled && err == nil { // it grants what the first one has claimed
		settled, err = a.round(ctx)
	}
	if settled {
		a.tried, a.triedAt = versions, time.Now()
	}
	return err
}

// round makes one plan and takes its steps. It reports whether all waiting nodes have problems.
func (a *Allocator) round(ctx context.Context) (settled bool, err error) {
	state, nodes, err := a.read(ctx)
	if err != nil {
		return false, err
	}
	own, settled := a.client.Own(), true
	var errs []error
	for _, step := range Plan(state) {
		settled = settled && step.Problem != ""
		switch n := nodes[step.Node]; {
		case len(step.Grant) > 0:
			_, err = own.Nodes.Patch(ctx, n, "status", map[string]any{"podCIDRs": step.Grant, "problem": nil})
			errs = append(errs, k8s.IgnoreRace(err))
		case step.Problem != "" && step.Problem != n.Status.Problem:
			_, err = own.Nodes.Patch(ctx, n, "status", map[string]any{"problem": step.Problem})
			errs = append(errs, k8s.IgnoreRace(err))
		}
		for _, p := range step.Claim {
			_, err = own.Claims.Create(ctx, v1alpha1.WeirClaim{ObjectMeta: metav1.ObjectMeta{Name: v1alpha1.PrefixClaim(p)}, Spec: v1alpha1.ClaimSpec{Holder: step.Node}})
			if !k8s.Conflict(err) {
				errs = append(errs, err)
			}
		}
	}
	err = errors.Join(errs...)
	return settled && err == nil, err
}

// objects are the input of a plan, from lists or from the caches.
type objects struct {
	agents   []v1alpha1.WeirNode
	claims   []v1alpha1.WeirClaim
	pools    []v1alpha1.WeirPool
	nodes    []k8s.CachedNode
	services []networkingv1.ServiceCIDR
}

// read lists the claims after the WeirNodes, on which both the plan and operator/gc rely.
func (a *Allocator) read(ctx context.Context) (s State, byName map[string]v1alpha1.WeirNode, err error) {
	own := a.client.Own()
	agents, errAgents := own.Nodes.List(ctx)
	claims, errClaims := own.Claims.List(ctx)
	pools, errPools := own.Pools.List(ctx)
	errBehind := a.caches.Nodes.CatchUp(ctx) // a list of Nodes is many times larger than the others
	nodes, errNodes := a.caches.Nodes.All()
	services, err := a.serviceCIDRs(ctx)
	if err = errors.Join(errAgents, errClaims, errPools, cmp.Or(errBehind, errNodes), err); err != nil {
		return s, nil, err
	}
	s, byName = objects{agents: agents, claims: claims, pools: pools, nodes: nodes, services: services}.state()
	return s, byName, nil
}

func (a *Allocator) serviceCIDRs(ctx context.Context) ([]networkingv1.ServiceCIDR, error) {
	all, err := k8s.At[networkingv1.ServiceCIDR](a.client, "/apis/networking.k8s.io/v1/servicecidrs").List(ctx)
	if k8s.NotFound(err) { // before Kubernetes 1.33
		return nil, nil
	}
	return all, err
}

// keepTheirProblems reports whether the caches show that each waiting node has the problem that its status names.
func (a *Allocator) keepTheirProblems(ctx context.Context) bool {
	agents, errAgents := a.caches.Agents.All()
	claims, errClaims := a.caches.Claims.All()
	pools, errPools := a.pools.All()
	nodes, errNodes := a.caches.Nodes.All()
	services, err := a.serviceCIDRs(ctx)
	if errors.Join(errAgents, errClaims, errPools, errNodes, err) != nil {
		return false
	}

	slices.SortFunc(agents, func(a, b v1alpha1.WeirNode) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(claims, func(a, b v1alpha1.WeirClaim) int { return cmp.Compare(a.Name, b.Name) })
	state, byName := objects{agents: agents, claims: claims, pools: pools, nodes: nodes, services: services}.state()
	return !slices.ContainsFunc(Plan(state), func(s Step) bool { return s.Problem == "" || s.Problem != byName[s.Node].Status.Problem })
}

func (o objects) state() (s State, byName map[string]v1alpha1.WeirNode) {
	slices.SortFunc(o.nodes, func(a, b k8s.CachedNode) int { return cmp.Compare(a.Name, b.Name) }) // a problem names the first one
	s.Pools, byName = map[string][]Range{}, map[string]v1alpha1.WeirNode{}
	for _, p := range o.pools {
		for _, r := range []*v1alpha1.Range{p.Spec.IPv4, p.Spec.IPv6} {
			if r != nil {
				s.Pools[p.Name] = append(s.Pools[p.Name], Range{CIDRs: v1alpha1.Prefixes(r.CIDRs), MaskSize: int(r.MaskSize)})
			}
		}
	}
	for _, c := range o.claims {
		if p, ok := c.Prefix(); ok {
			s.Claims = append(s.Claims, Claim{Prefix: p, Holder: c.Spec.Holder, Expiring: c.Expiring})
		}
	}
	for _, c := range o.services {
		for _, p := range v1alpha1.Prefixes(c.Spec.CIDRs) {
			s.Reserved = append(s.Reserved, Reserved{Prefix: p, What: "the ServiceCIDR " + c.Name})
		}
	}
	for _, n := range o.agents {
		planned := Node{Name: n.Name, Pool: n.Spec.Pool, Granted: v1alpha1.Prefixes(n.Status.PodCIDRs)}
		if n.Spec.Pool != "" { // without a pool nothing limits the agent's word, so its Node counts
			byName[n.Name], planned.Uses = n, v1alpha1.Prefixes(n.Spec.PodCIDRs)
		}
		s.Nodes = append(s.Nodes, planned)
	}
	for _, n := range o.nodes {
		if _, ours := byName[n.Name]; !ours {
			s.Nodes = append(s.Nodes, Node{Name: n.Name, Uses: v1alpha1.Prefixes(n.PodCIDRs)})
		}
		for _, text := range n.Addresses {
			if addr, err := netip.ParseAddr(text.Address); err == nil {
				s.Reserved = append(s.Reserved, Reserved{Prefix: netip.PrefixFrom(addr, addr.BitLen()), What: "an address of the Node " + n.Name})
			}
		}
	}
	return s, byName
}
