package api

import (
	"context"
	"net/netip"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipam"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Agent answers the API's questions about the agent (statusSource). All fields are
// required.
type Agent struct {
	MTU      func() int // of new pods, in bytes
	RouteMTU func() int // of their default routes; 0: none
	State    func() State
	Settings Settings
	Pools    func() []ipam.PoolStatus
	Uses     func() ([]pinned.Use, error)
}

// State describes the agent at the moment.
type State struct {
	Started   time.Time
	Doing     string // the step of the start that is running; empty: CNI requests are answered
	Warnings  []health.Warning
	Endpoints []*endpoint.Row
	Notes     []gen.Component // that are no warnings

	OpenDenials int
}

// Settings are the settings of the agent that other modules or commands need.
type Settings struct {
	NodeName, ClusterName             string
	IngressPods                       string
	Routing                           string // native or vxlan; empty: Weir connects no nodes
	Chained                           chained.Settings
	Socket, ConfigFile                string // paths, like those in the next line
	RunDir, StateDir, CNIConfDir, BPF string
	SourceDir                         string
	Mode                              policytypes.Mode // of enforcement
	Pool                              string           // the default one
	Gateway4, Gateway6                netip.Addr
	IPv4, IPv6                        bool
}

// badness orders the states, the best first.
var badness = map[gen.State]int{gen.StateOk: 0, gen.StateWarning: 1, gen.StateStarting: 2, gen.StateFailing: 3}

// Status returns the worst state of all components, from ok over warning and starting to
// failing.
func (a Agent) Status(context.Context) gen.Status {
	now := a.State()
	s := gen.Status{Started: now.Started, Ready: now.Doing == "", Verdict: gen.StateOk, Endpoints: counts(now.Endpoints)}
	if !s.Ready {
		s.Components = append(s.Components, gen.Component{Name: "start", State: gen.StateStarting, Message: now.Doing, Next: "wait, or look at the agent's log"})
	}
	for _, w := range now.Warnings {
		s.Components = append(s.Components, warningModel(w))
	}
	s.Components = append(s.Components, now.Notes...)
	worst := ""
	for _, c := range s.Components {
		if badness[c.State] > badness[s.Verdict] {
			s.Verdict, worst = c.State, c.Name+": "+c.Message
		}
	}
	if s.Summary = "all is well"; worst != "" {
		s.Summary = worst
	} else if now.OpenDenials > 0 {
		s.Summary = "the agent is well, but has denied connections"
	}
	s.OpenDenials = now.OpenDenials
	s.Routing = a.Settings.Routing
	return s
}

// warningModel is a warning as the API shows it.
func warningModel(w health.Warning) gen.Component {
	c := gen.Component{Name: w.Code, Subject: w.Subject, State: gen.StateWarning, Message: w.Text, Breaks: gen.Breaks(w.Breaks), Next: w.Next, Since: w.Since}
	if w.Failing {
		c.State = gen.StateFailing
	}
	return c
}

// counts summarises the endpoints.
func counts(rows []*endpoint.Row) gen.EndpointCounts {
	var c gen.EndpointCounts
	for _, r := range rows {
		c.Total++
		if r.State == regeneration.StateReady {
			c.Ready++
		}
		if r.Degraded != "" {
			c.Degraded++
		}
	}
	return c
}

// Config returns the agent's configuration.
func (a Agent) Config(context.Context) gen.Config {
	s := a.Settings
	return gen.Config{
		BpffsRoot: s.BPF, ClusterName: s.ClusterName, IngressPods: s.IngressPods, CniConfDir: s.CNIConfDir, ConfigFile: s.ConfigFile,
		DefaultPool: s.Pool, Gateway: gen.Addressing{Ipv4: addrText(s.Gateway4), Ipv6: addrText(s.Gateway6)}, Ipv4: s.IPv4, Ipv6: s.IPv6,
		Mtu: a.MTU(), RouteMtu: a.RouteMTU(), NodeName: s.NodeName, PolicyDir: s.SourceDir, PolicyMode: gen.ConfigPolicyMode(s.Mode.String()), Pools: poolModels(a.Pools()),
		RunDir: s.RunDir, Socket: s.Socket, StateDir: s.StateDir, EndsLearning: true, OutsideClientsAreWorld: !s.Chained.On || s.Chained.EnforcesAny(),
	}
}

// Maps returns the size and memory of the kernel maps.
func (a Agent) Maps(context.Context) ([]gen.MapInfo, error) {
	uses, err := a.Uses()
	var out []gen.MapInfo
	for _, u := range uses {
		out = append(out, gen.MapInfo{Name: u.Name, Type: u.Type, Pin: u.Pin, MaxEntries: u.MaxEntries, Bytes: u.Bytes})
	}
	return out, err
}
