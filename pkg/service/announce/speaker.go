package announce

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	codeSpeaker  = "speaker"
	speakerGrace = time.Minute // for its start beside a new agent
)

// Speaker is the agent's side of weir-speaker. It is safe for concurrent use.
type Speaker struct {
	dir string

	mu      sync.Mutex
	plans   map[*loadbalancer.Service]bool // that have outside addresses; nil before the first Update
	served  speaker.Served
	changed bool
	status  *speaker.File[speaker.Status]
}

// NewSpeaker returns nil if dir is empty.
func NewSpeaker(dir string, podCIDRs []netip.Prefix) *Speaker {
	if dir == "" {
		return nil
	}
	return &Speaker{dir: dir, served: speaker.Served{PodCIDRs: podCIDRs}, status: speaker.OpenFile[speaker.Status](dir, speaker.StatusFile)}
}

// Update takes plans whose frontends were just written. The first call must have all plans.
func (s *Speaker) Update(changes []loadbalancer.Change, draining bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.plans == nil {
		s.plans = map[*loadbalancer.Service]bool{}
		s.changed = true
	}
	s.changed = s.changed || draining != s.served.Draining
	s.served.Draining = draining

	for _, c := range changes {
		s.changed = s.changed || s.plans[c.Old]
		delete(s.plans, c.Old)
		if c.New != nil && c.New.Exposure != nil {
			s.plans[c.New] = true
			s.changed = true
		}
	}
}

// Run exchanges the files until ctx ends. Call it when the node's devices are ready for outside clients.
func (s *Speaker) Run(ctx context.Context, warnings *health.Registry) {
	file := speaker.OpenFile[speaker.Served](s.dir, speaker.ServedFile)
	begin := time.Now()
	var failed error
	for tick := 0; wait.Sleep(ctx, 100*time.Millisecond); tick++ {
		if served, changed := s.collect(); changed || (served.Addresses != nil && file.Due()) {
			served.Outdated = slices.ContainsFunc(warnings.List(), hidesBackends)
			failed = atomicfile.Dir(s.dir, 0o750)
			if failed == nil {
				failed = file.Write(served)
			}
		}

		if tick%10 != 0 {
			continue
		}

		status, problem := s.readStatus()
		problems := status.AllProblems()
		if problem != nil && time.Since(begin) > speakerGrace {
			problems = append(problems, *problem)
		}
		if failed != nil {
			problems = append(problems, speaker.Problem{
				Subject: "the speaker cannot learn which addresses this node serves",
				Cause:   failed.Error(),
				Fix:     "check the folder",
			})
		}

		var all []health.Warning
		for _, p := range problems {
			w := health.Warning{Code: codeSpeaker, Subject: p.Subject, Text: p.Text(), Next: p.Fix}
			if p.CutsTraffic {
				w.Breaks = health.BreaksPods
			}
			all = append(all, w)
		}
		if names := slices.Compact(slices.Sorted(slices.Values(status.Unannounced))); len(names) > 0 {
			all = append(all, health.Warning{
				Code:    codeSpeaker,
				Subject: "unannounced",
				Breaks:  health.BreaksPods,
				Text:    fmt.Sprintf("this node knows of no announcement for an address of %.200s", strings.Join(names, ", ")),
				Next:    "weir service get " + names[0],
			})
		}
		warnings.Replace(codeSpeaker, all...)
	}
}

// hidesBackends reports whether a warning of pkg/k8s says that the agent misses changes of Services.
func hidesBackends(w health.Warning) bool {
	concernsServices := slices.Contains([]string{kinds.Service, kinds.EndpointSlice, kinds.Node}, w.Subject)
	return w.Code == "kubernetes-away" || (w.Code == "kubernetes-unread" && concernsServices)
}

// collect joins the plans. Any Service on an address suffices, because the speaker itself knows where the backends are.
func (s *Speaker) collect() (_ speaker.Served, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.changed || s.plans == nil {
		return s.served, false
	}

	addresses := map[netip.Addr]string{}
	offer := func(a netip.Addr, withheld string) {
		if former, known := addresses[a]; !known || withheld < former {
			addresses[a] = withheld
		}
	}

	for plan := range s.plans {
		for _, a := range plan.Announcements {
			if a.Unwritten && s.served.Withheld(a.Addr) != "" {
				a.Withheld = "a frontend of Service " + plan.Key() + " is not written to the kernel"
			}
			offer(a.Addr, a.Withheld)
		}
		for _, a := range plan.Exposure.ExternalIPs {
			isFrontend := func(f loadbalancer.Frontend) bool { return f.Addr.Addr() == a }
			if slices.Contains(plan.Routed, a) || slices.ContainsFunc(plan.Frontends, isFrontend) {
				offer(a, "")
			}
		}
	}

	s.served.Addresses = addresses
	s.changed = false
	return s.served, true
}

func (s *Speaker) readStatus() (speaker.Status, *speaker.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.status.Read(); err != nil {
		return speaker.Status{}, &speaker.Problem{
			Subject: "the speaker's status cannot be read",
			Cause:   err.Error(),
			Fix:     "run the same version of agent and speaker",
		}
	}
	if !s.status.Fresh() {
		return speaker.Status{}, &speaker.Problem{Subject: "the speaker of this node does not run", Fix: "see the pods of the DaemonSet weir-speaker"}
	}
	return s.status.Content, nil
}

// Announcements returns what the speaker says about a Service. A nil Speaker says nothing.
func (s *Speaker) Announcements(service loadbalancer.Service) []speaker.Announcement {
	if s == nil {
		return nil
	}
	status, problem := s.readStatus()
	if e := service.Exposure; problem != nil && e != nil && len(e.LoadBalancers)+len(e.ExternalIPs) > 0 {
		return []speaker.Announcement{{Withheld: problem.String()}}
	}
	return status.Services[service.Key()]
}

// BareDevices returns the devices without an address on which the speaker may answer. A nil Speaker has none.
func (s *Speaker) BareDevices() []string {
	if s == nil {
		return nil
	}
	status, _ := s.readStatus() // the programs stay on a device that is no longer named
	return status.BareDevices
}
