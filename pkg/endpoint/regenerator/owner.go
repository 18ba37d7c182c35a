package regenerator

import (
	"context"
	"errors"
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/ipam"
)

// ErrOpen says that a link carries packets although it lacks its programs.
var ErrOpen = errors.New("its packets pass without policy")

// Owner is the plugin to which the links and addresses of pods belong.
type Owner interface {
	// Admit checks and completes a request. If it returns an endpoint, that one is the answer.
	Admit(ctx context.Context, r *creator.Request) (*endpoint.Endpoint, error)
	// List returns the links that may have had an endpoint.
	List() ([]link.Host, error)
	// NamePods adds the pod to records that were made from the kernel, unless links name their pods.
	NamePods(records []endpoint.Record)
	// Unprotected handles a link that has lost its programs, and returns the error to report.
	Unprotected(ifindex int, cause error) error

	// The link, as in Links.
	Find(l endpoint.Link) (link.Host, error)
	LinkExists(l endpoint.Link) (bool, error)
	Configure(r *endpoint.Row) (wait func() error)
	Connect(ctx context.Context, r *endpoint.Row) error
	Mark(r *endpoint.Row) error
	Repair(r *endpoint.Row, notes *upkeep.Result) error
	Disconnect(ctx context.Context, l regeneration.Layout) error

	// The addresses, as in ipam.IPAM.
	Claim(owner, pod, lease string, addrs ...netip.Addr) (l ipam.Lease, made bool, err error)
	Confirm(lease string) error
	Restore(owner, pod string, addrs ...netip.Addr) (ipam.Lease, error)
	RecordPod(pod, uid string, addrs ...netip.Addr)
}
