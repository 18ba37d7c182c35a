package importer

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Config has what the importer needs.
type Config struct {
	Client    *k8s.Client
	Namespace string // of the Secrets
	Log       *slog.Logger
	// Services starts the controller of Services, with its goroutines in the group. It may be nil.
	Services func(context.Context, *sync.WaitGroup) Services
}

// Services copies the backends of peers, and probes them. Its methods are called concurrently.
type Services interface {
	// Sync gets all peers by name, twice a second. It is called without peers too.
	Sync(ctx context.Context, peers []meshapi.View) error
	// Status returns the results for one peer. An empty probe leaves the stored one.
	Status(peer string) (meshapi.Probe, []meshapi.Refusal)
}

// settings adds what only tests change.
type settings struct {
	Config
	tick         time.Duration // between two attempts at a write
	checkEvery   time.Duration // for discovery, Secrets and contact
	contactEvery time.Duration
	staleAfter   time.Duration
	grace        time.Duration
	maxLabelSets int
	dial         utilnet.DialFunc // to peers; nil: the usual dialer
}

// Run imports all peers until ctx ends. Without the CRD of WeirPeer it only asks for it.
func Run(ctx context.Context, c Config) {
	run(ctx, settings{
		Config:       c,
		tick:         time.Second,
		checkEvery:   5 * time.Second,
		contactEvery: meshapi.ContactEvery,
		staleAfter:   meshapi.StaleAfter,
		grace:        store.Grace,
		maxLabelSets: meshapi.MaxLabelSets,
	})
}

func run(ctx context.Context, s settings) {
	// A failed request says nothing, and the operator's other parts report it.
	await := func(wanted bool) {
		for ctx.Err() == nil {
			if installed, err := Installed(ctx, s.Client); err == nil && installed == wanted {
				return
			}
			wait.Sleep(ctx, s.checkEvery)
		}
	}

	awaitMesh := func() {
		alone, end := context.WithCancel(ctx)
		var group sync.WaitGroup
		group.Go(func() { keepOwnExports(alone, s) })
		await(true)
		end()
		group.Wait()
	}

	for awaitMesh(); ctx.Err() == nil; awaitMesh() {
		s.Log.Info("the cluster mesh is on")
		term, end := context.WithCancel(ctx)
		var group sync.WaitGroup
		m := newImporter(s)
		m.start(term, &group)

		await(false)
		m.awaitClean(ctx)
		end()
		group.Wait()
	}
}

// Installed reports whether the server has the kind WeirPeer. It needs no rights.
func Installed(ctx context.Context, client *k8s.Client) (bool, error) {
	type resources struct {
		metav1.ObjectMeta `json:"metadata"`    // which the client expects of every answer
		Resources         []metav1.APIResource `json:"resources"`
	}
	found, err := k8s.At[resources](client, "/apis/"+v1alpha1.Group).Get(ctx, v1alpha1.Version)
	if k8s.NotFound(err) {
		return false, nil
	}
	return slices.ContainsFunc(found.Resources, func(r metav1.APIResource) bool { return r.Name == meshapi.PeerResource }), err
}

// repeats logs a failure once, and not at each attempt.
type repeats struct{ failing bool }

func (r *repeats) log(ctx context.Context, log *slog.Logger, message string, err error) {
	if err != nil && !r.failing && ctx.Err() == nil {
		log.Warn(message, "error", err)
	}
	r.failing = err != nil
}
