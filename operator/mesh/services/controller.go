package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/util/wait"
)

// retryEvery is the time after which failed writes are repeated even if nothing has changed.
const retryEvery = 2 * time.Second

// Controller writes the objects for the Services of a mesh. Status may be called during Sync.
type Controller struct {
	services   *watched[corev1.Service]
	slices     *watched[discoveryv1.EndpointSlice]
	clusterSet *clusterSet
	probes     *prober

	inquiries      *inquirer
	startInquiries func() // only its first call counts

	subjects, global, imports part

	mu      sync.Mutex
	refused map[string]map[string][]meshapi.Refusal // by purpose and peer
}

// part is the state of the objects of one purpose.
type part struct {
	input   string // the revisions and states from which they were last planned
	written time.Time
	err     error
}

// New starts the watches. They and the probes run in goroutines of the group until ctx ends.
func New(ctx context.Context, group *sync.WaitGroup, client *k8s.Client, log *slog.Logger) *Controller {
	inquiries := &inquirer{ask: askSubject, log: log}
	return &Controller{
		services:   watch[corev1.Service](ctx, group, client, "/api/v1", "services"),
		slices:     watch[discoveryv1.EndpointSlice](ctx, group, client, "/apis/discovery.k8s.io/v1", "endpointslices"),
		clusterSet: newClusterSet(ctx, group, client, log),
		probes:     newProber(ctx, group, knockByTCP, log),
		refused:    map[string]map[string][]meshapi.Refusal{},

		inquiries:      inquiries,
		startInquiries: sync.OnceFunc(func() { inquiries.start(ctx, group) }),
	}
}

// Sync brings the objects up to date, if their input has changed. Without peers only own exports remain. Call it
// at the same pace after an error: a failover must not wait because some other object is rejected.
func (c *Controller) Sync(ctx context.Context, views []meshapi.View) error {
	c.probes.follow(views)
	if err := awaitLists(ctx, c.services, c.slices); err != nil {
		return err
	}

	views = slices.SortedFunc(slices.Values(views), func(a, b meshapi.View) int { return cmp.Compare(a.Peer.Name, b.Peer.Name) })
	peers := make([]Peer, len(views))
	input := fmt.Sprintln(c.services.Revision(), c.slices.Revision())
	for i, v := range views {
		probed := c.probes.result(v.Peer.Name)
		families := c.probes.silentFamilies(v.Peer.Name)
		peers[i] = Peer{View: v, Probe: probed.State, SilentNodes: probed.SilentNodes, SilentFamilies: families}
		input += fmt.Sprintln(v.Peer.UID, v.Revision, v.Listed, v.Stale, v.Peer.Status.KnownAs, probed.State, probed.SilentNodes, families)
	}

	if err := c.subjects.update(input, func() error { return c.followSubjects(views) }); err != nil {
		return err
	}
	for i, v := range views {
		found, revision := c.inquiries.findings(v.Peer.Name)
		peers[i].Findings = found
		input += fmt.Sprintln(revision)
	}

	err := c.global.update(input, func() error { return c.syncGlobal(ctx, peers) })
	revision, known := c.clusterSet.revision(ctx)
	if !known {
		return err
	}
	return errors.Join(err, c.imports.update(input+revision, func() error { return c.syncClusterSet(ctx, peers) }))
}

// awaitLists waits until the first list of each kind has ended.
func awaitLists(ctx context.Context, kinds ...interface{ Listed() bool }) error {
	for _, kind := range kinds {
		for !kind.Listed() {
			if !wait.Sleep(ctx, 20*time.Millisecond) {
				return fmt.Errorf("list the objects of this cluster: %w", ctx.Err())
			}
		}
	}
	return nil
}

// update calls write if that may change something, and returns the result of the last call.
func (p *part) update(input string, write func() error) error {
	if input != p.input || (p.err != nil && time.Since(p.written) >= retryEvery) {
		p.err = write()
		p.input = input
		p.written = time.Now()
	}
	return p.err
}

func (c *Controller) local() (Local, error) {
	services, errServices := c.services.all()
	endpoints, errSlices := c.slices.all()
	return Local{Services: services, Slices: endpoints}, errors.Join(errServices, errSlices)
}

func (c *Controller) followSubjects(views []meshapi.View) error {
	local, err := c.slices.all()
	if err != nil {
		return err
	}

	c.inquiries.follow(subjectsOf(views, local))
	c.startInquiries()
	return nil
}

func (c *Controller) syncGlobal(ctx context.Context, peers []Peer) error {
	local, err := c.local()
	if err != nil {
		return err
	}

	plan := PlanGlobal(local, peers)
	w := &writer{purpose: servicemark.Global}
	reconcile(ctx, w, c.slices, local.Slices, plan.Slices, updatedSlice)
	c.setRefused(w.purpose, plan.Refused)
	return w.err()
}

func (c *Controller) syncClusterSet(ctx context.Context, peers []Peer) error {
	local, err := c.local()
	if err = errors.Join(err, c.clusterSet.addTo(&local)); err != nil {
		return err
	}

	// Without the CRDs there are no exports and no namespaces, so the plan is empty.
	plan := PlanClusterSet(local, peers)
	w := &writer{purpose: servicemark.ClusterSet}
	reconcile(ctx, w, c.services, local.Services, plan.Services, updatedService)
	reconcile(ctx, w, c.slices, local.Slices, plan.Slices, updatedSlice)
	c.clusterSet.write(ctx, w, local, plan)
	c.setRefused(w.purpose, plan.Refused)
	return w.err()
}

func (c *Controller) setRefused(purpose string, byPeer map[string][]meshapi.Refusal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused[purpose] = byPeer
}

// Status returns the result of a peer's probes, and its refused objects, sorted.
func (c *Controller) Status(peer string) (meshapi.Probe, []meshapi.Refusal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	refused := slices.Concat(c.refused[servicemark.Global][peer], c.refused[servicemark.ClusterSet][peer])
	slices.SortFunc(refused, compareRefusals)

	probed := c.probes.result(peer)
	probed.SilentNodes = probed.SilentNodes[:min(probed.SilentCount, meshapi.MaxSilentNodes)]
	return probed, slices.Compact(refused)
}

func compareRefusals(a, b meshapi.Refusal) int {
	return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name), strings.Compare(a.Reason, b.Reason))
}
