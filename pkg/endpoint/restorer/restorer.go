package restorer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	policytypes "github.com/weirnet/weir/pkg/policy/types"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/spell"
)

// timeout bounds one later attempt at a step that failed at the start.
const timeout = 5 * time.Second

// Restorer restores the endpoints of the last agent. All fields but Owner are required.
type Restorer struct {
	Log        *slog.Logger
	Warnings   *health.Registry
	Found      *Survey                                   // what the kernel and the records know
	Labels     func(endpoint.Pod) labels.LabelArray      // the present labels of the Pod object
	Ports      func(endpoint.Pod) policytypes.NamedPorts // likewise
	Identities *cache.Cache
	Endpoints  *endpointmanager.Manager
	Leases     *ipam.PodLeases
	Addresses  *ipcache.IPCache
	Maps       *pinned.Maps
	DataDir    string            // named in the warning if a number cannot be kept
	Owner      regenerator.Owner // nil: Weir
}

func (r *Restorer) owner() regenerator.Owner {
	if r.Owner == nil {
		return regenerator.WeirOwner{PodLeases: r.Leases}
	}
	return r.Owner
}

// Restore registers the endpoints with their leases, and reserves the numbers, slots and
// addresses of other links. It returns the endpoints that must be built again.
func (r *Restorer) Restore(ctx context.Context) []*endpoint.Endpoint {
	r.tellReplaced()
	r.Found.Label(r.knownLabels, r.Labels, r.Identities.Hold)
	r.Found.Name(r.Ports)
	report := r.Endpoints.Restore(ctx, r.Found.Records)
	for _, e := range slices.Concat(report.Restored, report.Kept) {
		r.leaseOf(e)
		if err := r.owner().Mark(e.Row()); err != nil { // links of older versions have no mark
			r.Log.Warn("Cannot write the mark of Weir on a link", "endpoint", e.ID, "error", err)
		}
	}
	for _, e := range report.Kept {
		r.keep(e)
	}
	for _, o := range r.Found.Orphans {
		r.Endpoints.Reserve(o.Number)
		r.keepSlot(o)
		r.lease("link:"+o.Link.Name, "", "link "+o.Link.Name, o.Addrs, linkGone(o.Link))
		r.tellOrphan(o)
	}
	for _, err := range report.Failed {
		r.Log.Error("An endpoint is not restored", "error", err)
	}
	if r.Found.Unsure || len(report.Failed) > 0 {
		held := r.Maps.HoldWords(func(n uint16) bool { return r.Endpoints.ByID(n) != nil })
		for _, n := range held {
			r.Endpoints.Reserve(n)
		}
		r.tellHeld(held)
	} else if len(r.Found.Bad) == 0 {
		r.releaseLeftOver()
	}
	r.Maps.Slots.ReleaseUnadopted()
	return report.Restored
}

// releaseLeftOver releases the leases whose endpoints have neither a record nor a link.
func (r *Restorer) releaseLeftOver() {
	inUse := map[netip.Addr]bool{}
	for _, record := range r.Found.Records {
		for _, a := range record.Addrs() {
			inUse[a] = true
		}
	}
	for _, o := range r.Found.Orphans {
		if len(o.Addrs) == 0 {
			return // it may have any address
		}
		for _, a := range o.Addrs {
			inUse[a] = true
		}
	}
	if err := r.Leases.ReleaseLeftOver(inUse); err != nil {
		r.Log.Warn("The leases of deleted endpoints are released, but still in their file", "error", err)
	}
}

// codeOrphan is the code of warnings about links whose pods are not known.
const codeOrphan = "orphan-link"

// keep reserves the identity of an endpoint whose labels are not known, until they are
// known or the endpoint is deleted.
func (r *Restorer) keep(e *endpoint.Endpoint) {
	row := e.Row()
	settled := func() bool { now := e.Row(); return !now.State.Alive() || !now.Kept() }
	r.Warnings.Until(health.Warning{Code: codeOrphan, Subject: row.HostInterface, Breaks: health.BreaksPods,
		Text: fmt.Sprintf("endpoint %d has lost its record, and its labels are not known, so it keeps identity %d and its present policy", row.ID, row.Identity),
		Next: "put its Pod object into the source folder, or recreate the pod"}, settled)
	kept := func() error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		return r.keepNumber(ctx, row.Identity)
	}
	if err := kept(); err != nil { // the kernel uses the number, so this agent gives it to nobody else
		r.Log.Error("Cannot reserve an identity number; the agent tries again", "identity", uint32(row.Identity), "error", err)
		r.Warnings.Until(health.Warning{Code: "identity-numbers", Subject: fmt.Sprintf("endpoint %d", row.ID), Breaks: health.BreaksNothing,
			Text: fmt.Sprintf("the number of identity %d, which endpoint %d uses, cannot be reserved: %v", row.Identity, row.ID, err),
			Next: "recreate the pod, or free space in or repair the directory " + r.DataDir}, func() bool { return settled() || kept() == nil })
	}
	for _, addr := range row.Addrs() { // only after the number is reserved: without it the addresses would be closed
		r.Addresses.Publish(addr, fmt.Sprintf("endpoint/%d", row.ID), row.Identity)
	}
}

// lostLabels returns the labels for a number whose real labels nobody knows.
func lostLabels(n identity.NumericIdentity) labels.LabelArray {
	return labels.NewLabelArray(labels.New("weir", "labels-are-lost", n.String()))
}

// knownLabels returns the labels of a number; nil: nobody knows them.
func (r *Restorer) knownLabels(n identity.NumericIdentity) labels.LabelArray {
	if held := r.Identities.Held(n); !held.Equal(lostLabels(n)) { // otherwise an earlier agent reserved the number
		return held
	}
	return nil
}

// keepNumber reserves an identity number whose labels nobody knows. The policy gets it
// with a label that no pod has. So connections that the lost labels allowed are denied
// after the next build of the other pod.
func (r *Restorer) keepNumber(ctx context.Context, n identity.NumericIdentity) error {
	unknown := lostLabels(n)
	if err := r.Identities.Hold(n, unknown); err != nil {
		return fmt.Errorf("keeping identity %s: %w", n, err)
	}
	if _, err := r.Identities.Acquire(ctx, unknown); err != nil {
		return fmt.Errorf("keeping identity %s: %w", n, err)
	}
	return nil
}

// leaseOf leases the addresses of a restored endpoint until the endpoint is deleted. Its
// container may then be attached again under the same name, with a new lease.
func (r *Restorer) leaseOf(e *endpoint.Endpoint) {
	row := e.Row()
	gone := func() bool { return r.Endpoints.ByAttachment(row.ContainerID, row.ContainerInterface) != e }
	r.lease(row.Attachment(), row.Pod.String(), fmt.Sprintf("endpoint %d", row.ID), row.Addrs(), gone)
	r.owner().RecordPod(row.Pod.String(), row.Pod.UID, row.Addrs()...)
}

// lease makes sure that nobody else gets the addresses until gone returns true.
func (r *Restorer) lease(owner, pod, who string, addrs []netip.Addr, gone func() bool) {
	if len(addrs) == 0 {
		return
	}
	leased := func() error { _, err := r.owner().Restore(owner, pod, slices.Clone(addrs)...); return err }
	if err := leased(); err != nil {
		r.Warnings.Until(health.Warning{Code: "leases", Subject: owner, Breaks: health.BreaksPods,
			Text: fmt.Sprintf("%s uses addresses that could not be leased: %v", who, err), Next: "recreate the pod"},
			func() bool { return gone() || leased() == nil })
	}
}

// keepSlot holds the policy slot that the programs of an orphan use.
func (r *Restorer) keepSlot(o Orphan) {
	if o.Number == 0 || r.Endpoints.ByID(o.Number) != nil {
		return
	}
	if err := r.Maps.Hold(o.Number, "link "+o.Link.Name); err != nil {
		r.Log.Warn("Cannot hold the policy slot of a link without endpoint", "interface", o.Link.Name, "error", err)
	}
}

// linkGone returns a function that reports whether a link of the survey is gone. A
// renamed link is not gone.
func linkGone(h link.Host) func() bool {
	return func() bool {
		now, err := link.ByIndex(h.Index)
		return errors.Is(err, link.ErrNotFound) || err == nil && now.PeerIndex != h.PeerIndex
	}
}

// tellOrphan warns of a link for which no endpoint can be made.
func (r *Restorer) tellOrphan(o Orphan) {
	r.Warnings.Until(health.Warning{Code: codeOrphan, Subject: o.Link.Name, Breaks: health.BreaksPods,
		Text: fmt.Sprintf("link %s belongs to a pod for which no endpoint can be made: %s; the link and its policy stay as they are", o.Link.Name, o.Reason),
		Next: "recreate its pod"}, linkGone(o.Link))
}

// tellHeld warns of numbers without an endpoint whose policies stay in force, because
// unknown links may use them. The warning stands until the next start, which looks again.
func (r *Restorer) tellHeld(numbers []uint16) {
	if len(numbers) == 0 {
		return
	}
	r.Log.Warn("Some links of pods may not be known", "numbers held", numbers)
	r.Warnings.Until(health.Warning{Code: codeOrphan, Subject: "numbers", Breaks: health.BreaksNothing,
		Text: fmt.Sprintf("some links of pods may not be known; the policies of %s without an endpoint stay in force until the next start, because such links may use them", spell.Count(len(numbers), "number")),
		Next: "remove the cause that the agent's log names, then restart the agent"}, func() bool { return false })
}

// tellReplaced warns of maps that were replaced because their layout was unknown; their
// entries were lost. Maps with a known former layout were converted.
func (r *Restorer) tellReplaced() {
	for _, m := range r.Maps.Replaced {
		r.Log.Warn("A map of another layout was replaced", "pin", m.Path, "differences", m.Differences, "converted", m.Entries, "aside", m.Aside)
		if m.Aside == "" {
			continue
		}
		r.Warnings.Until(health.Warning{
			Code: "map-set-aside", Subject: m.Aside,
			Text: fmt.Sprintf("the map %s had a layout that this version does not know (%s); it was set aside as %s, and a new empty map was made; former programs use the old map until they are replaced",
				m.Path, strings.Join(m.Differences, ", "), m.Aside),
			Next: "rm " + m.Aside,
		}, func() bool { _, err := os.Lstat(m.Aside); return errors.Is(err, fs.ErrNotExist) })
	}
}
