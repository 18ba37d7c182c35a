package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/service/lbconfig"
	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	tick       = 100 * time.Millisecond // between two looks at the inputs that are cheap to compare
	roundEvery = time.Second            // at the latest, for devices, Secrets and sessions
	listWait   = 3 * time.Second        // for the first lists, before the stored plan is used
)

// Config of a speaker.
type Config struct {
	Node       string
	Dir        string // shared with the agent
	KeyFile    string // for the gossip
	SecretsDir string // has NAME/password for each authSecretRef
	Port       uint16 // of the gossip
	Probe      time.Duration
	Client     *k8s.Client
	Log        *slog.Logger
}

type process struct {
	Config
	watcher  *lbconfig.Watcher
	revision uint64
	plan     speaker.Plan // without Nodes until there is one
	apiErr   error
	contact  *contact

	planFile   *speaker.File[speaker.Plan]
	servedFile *speaker.File[speaker.Served]
	statusFile *speaker.File[speaker.Status]
	planErr    error
	status     speaker.Status // as last written

	peers  peers
	l2     layer2
	bgp    routers
	egress gateways
}

// Run announces until ctx ends. It leaves the BGP sessions open, so the process must exit afterwards.
func Run(ctx context.Context, c Config) error {
	if err := atomicfile.Dir(c.Dir, 0o750); err != nil {
		return fmt.Errorf("%w; give the folder speaker in the agent's run-dir as --dir", err)
	}

	var watches sync.WaitGroup
	defer watches.Wait()
	contact := keepContact(ctx, &watches, c.Client)
	s := &process{
		Config:     c,
		watcher:    watch(ctx, &watches, c.Client),
		apiErr:     lbconfig.ErrNotListed,
		contact:    contact,
		planFile:   speaker.OpenFile[speaker.Plan](c.Dir, speaker.PlanFile),
		servedFile: speaker.OpenFile[speaker.Served](c.Dir, speaker.ServedFile),
		statusFile: speaker.OpenFile[speaker.Status](c.Dir, speaker.StatusFile),
		peers:      peers{Config: c, contact: contact},
		l2:         layer2{Config: c},
		bgp:        routers{Config: c},
		egress:     gateways{Config: c},
	}
	defer s.close()

	_, s.planErr = s.planFile.Read()
	if s.planFile.Content.Complete() {
		s.plan = s.planFile.Content
	}
	_, _ = s.statusFile.Read() // without it, the lag begins anew
	s.peers.lag.Inherited = s.statusFile.Content.Overdue

	var lastRound, restUntil time.Time
	for begin := time.Now(); wait.Sleep(ctx, tick); {
		now := time.Now()
		if now.Before(restUntil) && !s.peers.changed() {
			continue
		}

		replanned := s.replan()
		renewed, err := s.servedFile.Read()
		if errors.Is(s.apiErr, lbconfig.ErrNotListed) && time.Since(begin) < listWait {
			continue
		}
		asking := isAsking(s.l2.sought) || isAsking(s.egress.sought)
		if replanned || renewed || s.peers.changed() || asking || time.Since(lastRound) > roundEvery {
			s.publish(s.announce(err))
			lastRound = time.Now()
		}

		// Each pass covers all addresses, so a burst of changes gets only a part of a core.
		restUntil = time.Now().Add(min(9*time.Since(now), roundEvery))
	}
	return nil
}

// close stops answering before the others take over, so that their announcements come last.
func (s *process) close() {
	s.l2.respond(nil, false)
	s.peers.leave()

	if len(s.status.Gateways) > 0 { // the agent must stop taking its own node for one
		last := s.status
		last.Stopped = true
		s.publish(last)
	}
}

func watch(ctx context.Context, group *sync.WaitGroup, client *k8s.Client) *lbconfig.Watcher {
	return lbconfig.NewWatcher(lbconfig.Sources{
		Services: k8s.At[lbconfig.Service](client, "/api/v1/services").Cache(ctx, group),
		Nodes:    k8s.At[lbconfig.Node](client, "/api/v1/nodes").Cache(ctx, group),
		Slices: k8s.At[lbconfig.EndpointSlice](client, "/apis/discovery.k8s.io/v1/endpointslices").
			Selected("!service.kubernetes.io/headless").
			Cache(ctx, group),
		Watch: func(path string) lbconfig.Cache[lbconfig.Object] {
			return k8s.At[lbconfig.Object](client, path).Cache(ctx, group)
		},
		NotFound: k8s.NotFound,
	})
}

// replan keeps the plan while some kind cannot be read.
func (s *process) replan() (changed bool) {
	revision := s.watcher.Revision()
	if revision == s.revision && s.apiErr == nil {
		return false
	}

	cluster, err := s.watcher.Cluster()
	s.revision = revision
	s.apiErr = err
	if err != nil {
		return false
	}

	next := speaker.MakePlan(cluster, s.Node)
	changed = !reflect.DeepEqual(next, s.plan)
	if changed || s.planErr != nil {
		s.plan = next
		s.planErr = s.planFile.Write(next)
	}
	return changed
}

func (s *process) announce(servedErr error) speaker.Status {
	r := newRound(s.plan, s.servedFile.Content)
	apiErr := cmp.Or(s.apiErr, s.contact.failure())
	r.health = speaker.Health{AgentDead: !s.servedFile.Fresh(), AgentOutdated: r.served.Outdated, NoAPI: apiErr != nil}

	if apiErr != nil {
		r.warn(speaker.Problem{
			Subject: "the speaker keeps its last plan",
			Cause:   apiErr.Error(),
			Fix:     "check the API server, and that the operator has installed the CRDs",
		})
	}
	if s.planErr != nil {
		r.warn(speaker.Problem{
			Subject: "the speaker has no stored plan for a restart without the API server",
			Cause:   s.planErr.Error(),
			Fix:     "check the folder",
		})
	}
	if servedErr != nil {
		r.warn(speaker.Problem{
			Subject: "the speaker keeps what it knew from the agent",
			Cause:   servedErr.Error(),
			Fix:     "restart the agent, in the speaker's version",
		})
	}

	// A session that began without knowledge would end a graceful restart, and so withdraw the routes.
	if s.plan.Nodes != nil && (servedErr == nil || r.served.Addresses != nil) {
		r.routers = s.bgp.sessions
		s.peers.meet(r)
		s.egress.sync(r)
		s.bgp.sync(r)
		s.l2.sync(r)
		s.peers.report(r)
	}
	return r.status(s.Node)
}

func (s *process) publish(status speaker.Status) {
	for _, w := range status.Warnings {
		if !slices.Contains(s.status.Warnings, w) {
			s.Log.Warn("A problem began", "problem", w)
		}
	}
	if s.statusFile.Due() || !reflect.DeepEqual(status, s.status) {
		if err := s.statusFile.Write(status); err != nil {
			s.Log.Warn("The agent cannot show the announcements", "error", err)
		}
	}
	s.status = status
}
