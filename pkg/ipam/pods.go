package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// addressAnnotation of a Pod asks for addresses: one or two, separated by commas.
const addressAnnotation = "weir.dev/ips"

// addressLabel of a Namespace, with the value "true", lets its pods use addressAnnotation.
const addressLabel = "weir.dev/allow-ips"

// PodLeases holds the leases of this node's pods. Errors that the caller can correct are
// *v1.Error.
type PodLeases struct {
	*IPAM
	// User returns the id of the endpoint that has an address; 0: none. Own returns the
	// addresses of this node. Both are set before anybody asks for a lease.
	User func(netip.Addr) uint16
	Own  func() []netip.Addr
	// Reclaim frees the addresses of the endpoints whose link is gone. It may be nil.
	Reclaim func(context.Context)
	// Tenants says that the authors of Pod objects are not trusted with any address.
	Tenants bool

	routers atomic.Pointer[[]netip.Addr]
}

// NewPodLeases opens the leases. It sets Config.Foreign, so that no address of a node in
// the tables is leased.
func NewPodLeases(cfg Config, rows *tables.Tables) (*PodLeases, error) {
	l := &PodLeases{User: func(netip.Addr) uint16 { return 0 }, Own: func() []netip.Addr { return nil }}
	cfg.Foreign = l.foreign
	m, err := New(cfg)
	if err != nil {
		return nil, err
	}
	l.IPAM, m.tables = m, rows
	return l, nil
}

// SetRouters sets the addresses of the node's routers, which no pod may get.
func (l *PodLeases) SetRouters(routers []netip.Addr) { l.routers.Store(&routers) }

// foreign returns the addresses that no pod may get: those of this node, of its routers,
// and of every node that has a Node object.
func (l *PodLeases) foreign() map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for node := range l.tables.Nodes.All(l.tables.DB.ReadTxn()) {
		for _, a := range node.Addresses {
			if !node.APIServer {
				out[a.Unmap()] = "node " + node.Name
			}
		}
	}
	if routers := l.routers.Load(); routers != nil {
		for _, a := range *routers {
			out[a] = "the router of the node's default route"
		}
	}
	for _, a := range l.Own() {
		out[a] = "this node"
	}
	return out
}

// Allocate leases addresses. If the request names none, the pod's annotation may.
func (l *PodLeases) Allocate(ctx context.Context, r Request) (Lease, error) {
	if r.Pod != "" && len(r.Requested) == 0 {
		var err error
		if r.Requested, err = l.annotated(r); err != nil {
			return Lease{}, err
		}
	}
	lease, err := l.IPAM.Allocate(ctx, r)
	if errors.Is(err, ErrExhausted) && l.Reclaim != nil {
		l.Reclaim(ctx)
		lease, err = l.IPAM.Allocate(ctx, r)
	}
	return lease, mendable(err)
}

// annotated returns the addresses that a pod's annotation asks for.
func (l *PodLeases) annotated(r Request) ([]netip.Addr, error) {
	namespace, name, _ := strings.Cut(r.Pod, "/")
	pod, _, ok := l.tables.Pod(l.tables.DB.ReadTxn(), namespace, name)
	if !ok || pod.Annotations[addressAnnotation] == "" {
		return nil, nil
	}
	var out []netip.Addr
	for _, text := range strings.Split(pod.Annotations[addressAnnotation], ",") {
		a, err := netip.ParseAddr(strings.TrimSpace(text))
		if err != nil {
			return nil, v1.Errorf(v1.CodeInvalid, "correct the annotation", "annotation %s of pod %s: %q is not an IP address", addressAnnotation, r.Pod, text)
		}
		out = append(out, a.Unmap())
	}
	return out, l.mayChoose(r, pod, out)
}

// mayChoose keeps a pod from taking the rights of an address: those that an ipBlock gives it, or those of a former pod,
// whose labels the address has on other nodes until they see that the pod has ended.
func (l *PodLeases) mayChoose(r Request, pod *workload.Pod, addrs []netip.Addr) error {
	txn := l.tables.DB.ReadTxn()
	if ns, _, ok := l.tables.Namespace(txn, pod.Namespace); l.Tenants && (!ok || ns.Labels[addressLabel] != "true") {
		return v1.Errorf(v1.CodeInvalid, fmt.Sprintf("remove the annotation, or run: kubectl label namespace %s %s=true", pod.Namespace, addressLabel),
			"annotation %s of pod %s: pods of this namespace may not choose their addresses", addressAnnotation, pod.Key())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	_, others := l.reserved(r)
	for _, a := range addrs {
		if slices.Contains(others, a) {
			return v1.Errorf(v1.CodeConflict, "wait until that pod has ended, or choose another address",
				"annotation %s of pod %s: another Pod object still has %s", addressAnnotation, pod.Key(), a)
		}
	}
	return nil
}

// mendable adds the next step to errors that the caller can correct.
func mendable(err error) error {
	switch {
	case errors.Is(err, ErrExhausted):
		return v1.NewError(v1.CodeExhausted, err, "delete pods and their Pod objects, or give the node a larger pool; weir status names sandboxes that were left behind")
	case errors.Is(err, ErrInUse), errors.Is(err, ErrConflict):
		return v1.NewError(v1.CodeConflict, err, "delete the pod of the owner first; GET /v1/ipam shows the leases")
	case errors.Is(err, ErrNotInPool), errors.Is(err, ErrUnknownPool), errors.Is(err, ErrRequest):
		return v1.NewError(v1.CodeInvalid, err, "ask for an address and a pool of this node; GET /v1/ipam shows the pools")
	case errors.Is(err, ErrUnknownLease):
		return v1.NewError(v1.CodeNotFound, err, "ask for a new lease")
	}
	return err
}

// Release releases the lease that holds an address. It refuses if an endpoint has one of
// the addresses: such a lease is released with the endpoint.
func (l *PodLeases) Release(addr netip.Addr, lease string) error {
	for _, held := range l.Leases() {
		if !slices.Contains(held.Addrs(), addr) || lease != "" && held.ID != lease {
			continue
		}
		for _, a := range held.Addrs() {
			if n := l.User(a); n != 0 {
				return v1.Errorf(v1.CodeConflict, fmt.Sprintf("delete the pod, or the endpoint with DELETE /v1/endpoint/%d, which also releases its addresses", n),
					"release %s: endpoint %d has %s", addr, n, a)
			}
		}
	}
	_, err := l.IPAM.Release(addr, lease)
	return err
}

// Claim finds or makes the lease for the addresses of a new endpoint; made says whether
// it made one.
func (l *PodLeases) Claim(owner, pod, id string, addrs ...netip.Addr) (lease Lease, made bool, err error) {
	lease, made, err = l.IPAM.Claim(owner, pod, id, addrs...)
	if err == nil {
		return lease, made, nil
	}
	field, next := "addressing", "lease addresses of a pool with POST /v1/ipam and give the leaseId, or give free addresses; GET /v1/ipam shows pools and leases"
	if id != "" {
		field, next = "leaseId", "lease addresses with POST /v1/ipam for the owner "+owner+" and give exactly these addresses"
	}
	text := fmt.Errorf("field %s: %w", field, err)
	var e *v1.Error
	if !errors.As(mendable(err), &e) {
		return Lease{}, false, text // the file could not be written
	}
	return Lease{}, false, v1.NewError(e.Code, text, next)
}

// Confirm says that an endpoint uses the addresses of a lease.
func (l *PodLeases) Confirm(id string) error { return mendable(l.IPAM.Confirm(id)) }
