package creator

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/pkg/workload"
)

// manager is endpointmanager.
type manager interface {
	ByAttachment(containerID, ifName string) *endpoint.Endpoint
	ByContainer(containerID string) []*endpoint.Endpoint
	Delete(ctx context.Context, e *endpoint.Endpoint, reason string) error
}

// linkOwner is regenerator.Owner.
type linkOwner interface {
	Admit(ctx context.Context, r *Request) (*endpoint.Endpoint, error)
	Claim(owner, pod, lease string, addrs ...netip.Addr) (l ipam.Lease, made bool, err error)
	Confirm(lease string) error
}

// leasesOnly is the owner until SetOwner. It admits every request.
type leasesOnly struct{ *ipam.PodLeases }

func (leasesOnly) Admit(context.Context, *Request) (*endpoint.Endpoint, error) { return nil, nil }

// Attachments makes and removes the endpoints of CNI attachments, with their leases.
type Attachments struct {
	creator   *Creator
	endpoints manager
	leases    *ipam.PodLeases
	owner     linkOwner

	mu    sync.Mutex
	under map[string]creations // by attachment: a running creation uses the lease, also while the endpoint of a former link is being deleted
	begun uint64               // creations since the start
}

// creations describes the running creations of one attachment.
type creations struct {
	n    int
	last uint64 // the turn of the newest one
}

// NewAttachments connects the creator, the manager of endpoints and the leases.
func NewAttachments(c *Creator, m manager, leases *ipam.PodLeases) *Attachments {
	return &Attachments{creator: c, endpoints: m, leases: leases, owner: leasesOnly{leases}, under: map[string]creations{}}
}

// SetOwner names the owner of links and addresses. Call it before Create.
func (a *Attachments) SetOwner(o linkOwner) { a.owner = o }

// Create makes the endpoint of an attachment as Creator.Create does, and makes sure that
// its addresses are leased.
func (a *Attachments) Create(ctx context.Context, r Request) (*endpoint.Endpoint, bool, error) {
	err := r.Validate()
	if err != nil {
		return nil, false, err
	}
	if r.PeerIndex, err = checkLink(r.HostInterface, r.HostIfIndex); err != nil {
		return nil, false, err
	}
	if e, err := a.owner.Admit(ctx, &r); e != nil || err != nil {
		return e, false, err
	}
	owner, pod := r.Attachment(), ""
	if r.PodName != "" {
		pod = workload.PodKey(r.PodNamespace, r.PodName)
	}
	turn, end := a.begin(owner)
	defer end()
	before := a.endpoints.ByAttachment(r.ContainerID, r.ContainerInterface) != nil
	var lease ipam.Lease
	var made bool
	err = fault.Around(fault.Station, string(regeneration.StationAPIAccept), func() (err error) {
		lease, made, err = a.owner.Claim(owner, pod, r.LeaseID, r.addrs()...)
		return err
	})
	if err != nil {
		return nil, false, err
	}
	e, created, err := a.creator.Create(ctx, r)
	if err != nil {
		if made || before {
			err = errors.Join(err, a.release(r.ContainerID, r.ContainerInterface, turn))
		}
		return nil, false, err
	}
	if err := fault.Around(fault.Station, string(regeneration.StationCNIReply), func() error { return a.confirm(lease.ID) }); err != nil {
		if created {
			err = errors.Join(err, a.endpoints.Delete(context.WithoutCancel(ctx), e, "its lease could not be confirmed"))
		}
		return nil, false, err
	}
	e.Enter(regeneration.StationCNIReply, "")(nil)
	return e, created, nil
}

// confirm says that an endpoint uses its lease. It fails if a deletion has released the
// lease.
func (a *Attachments) confirm(lease string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.owner.Confirm(lease)
}

// release releases the lease of an attachment, unless the attachment has an endpoint or a
// creation newer than turn is running. The runtime may attach again while the former
// endpoint is being deleted.
func (a *Attachments) release(containerID, ifName string, turn uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	owner := id.Attachment(containerID, ifName)
	if a.endpoints.ByAttachment(containerID, ifName) != nil || a.under[owner].last > turn {
		return nil
	}
	_, err := a.leases.ReleaseOwner(owner)
	return err
}

// turn returns the number of the last creation.
func (a *Attachments) turn() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.begun
}

func (r *Request) addrs() []netip.Addr {
	l := endpoint.Link{IPv4: r.IPv4, IPv6: r.IPv6}
	return l.Addrs()
}

// checkLink refuses a link that is not the host side of a veth pair with this name.
// Otherwise the programs of an endpoint, or its deletion, could cut off an interface of
// the node. It returns the index of the other end.
func checkLink(name string, index int) (peer int, err error) {
	h, err := link.ByIndex(index)
	if err == nil && (h.Name != name || h.PeerIndex == 0) {
		err = fmt.Errorf("link %d has the name %s and its other end has the index %d", index, h.Name, h.PeerIndex)
	}
	if err != nil {
		return 0, v1.Errorf(v1.CodeInvalid, "give name and index of the host side of the pod's veth", "field interface: %s is not the host side of a pod's veth: %w", name, err)
	}
	return h.PeerIndex, nil
}

// begin notes an attachment whose endpoint is being made, until end is called.
func (a *Attachments) begin(attachment string) (turn uint64, end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.begun++
	a.under[attachment] = creations{a.under[attachment].n + 1, a.begun}
	return a.begun, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		c := a.under[attachment]
		if c.n--; c.n == 0 {
			delete(a.under, attachment)
			return
		}
		a.under[attachment] = c
	}
}

// Only selects endpoints of a container. Its zero value selects all.
type Only struct {
	HostIndex int       // of the link on the node; 0: any
	Before    time.Time // endpoints made before this time; zero: any time
}

// Means reports whether o selects an endpoint.
func (o Only) Means(hostIndex int, created time.Time) bool {
	return (o.HostIndex == 0 || o.HostIndex == hostIndex) && (o.Before.IsZero() || created.Before(o.Before))
}

// Delete deletes an endpoint and releases its addresses. Problems lists what could not be
// removed; the endpoint is deleted in any case.
func (a *Attachments) Delete(ctx context.Context, e *endpoint.Endpoint) (problems []error) {
	turn := a.turn()
	if err := a.endpoints.Delete(ctx, e, "deleted through the API"); err != nil {
		return append(problems, err) // its addresses stay leased, because the kernel may still use them
	}
	if err := a.release(e.Row().ContainerID, e.Row().ContainerInterface, turn); err != nil {
		problems = append(problems, err)
	}
	return problems
}

// DeleteContainer deletes the endpoints of a container that only selects. It also
// releases the lease of an attachment that never became an endpoint.
func (a *Attachments) DeleteContainer(ctx context.Context, containerID, ifName string, only Only) (deleted int, problems []error) {
	turn := a.turn()
	for _, e := range a.endpoints.ByContainer(containerID) {
		if r := e.Row(); (ifName == "" || r.ContainerInterface == ifName) && only.Means(r.IfIndex, r.Created) {
			problems = append(problems, a.Delete(ctx, e)...)
			deleted++
		}
	}
	for _, l := range a.leases.Leases() {
		if only.HostIndex != 0 {
			break
		}
		container, iface, _ := strings.Cut(l.Owner, ":")
		if container != containerID || ifName != "" && iface != ifName {
			continue
		}
		if err := a.release(container, iface, turn); err != nil {
			problems = append(problems, err)
		}
	}
	return deleted, problems
}

// ReleaseUnused releases the lease of a deleted endpoint, unless the attachment has
// another endpoint or is getting one. A lease that still has an expiration time belongs
// to a running ADD.
func (a *Attachments) ReleaseUnused(attachment string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.under[attachment].n > 0 {
		return nil
	}
	for _, l := range a.leases.Leases() {
		if l.Owner != attachment || !l.Expires.IsZero() {
			continue
		}
		for _, addr := range l.Addrs() {
			if a.leases.User(addr) != 0 {
				return nil
			}
		}
		_, err := a.leases.ReleaseOwner(attachment)
		return err
	}
	return nil
}
