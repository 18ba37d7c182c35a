package conditions

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
)

// conditionsCheck is the time between two looks. It is short, so that the Since of a
// warning is close to the moment at which its cause began.
const conditionsCheck = 3 * time.Second

// looksPerWalk is how many of Run's looks share one walk through the state directories, which
// takes 5 ms with 250 pods.
const looksPerWalk = 10

// buildPatience is how long an endpoint may take to become ready before a warning is set.
const buildPatience = 5 * time.Second

// Codes of the warnings that are made here.
const (
	codeAllowAll    = "allow-all" // weir status --live reads it
	codeAudit       = "audit"
	codeBandwidth   = "bandwidth"
	codeConnections = "connections"
	codeEnforcement = "enforcement"
	codeEvents      = "events"
	codeIPCache     = "ipcache"
	codeMissing     = "programs-missing"
	codeNoLabels    = "no-labels"
	codeNotReady    = "not-ready"
	codeOutsidePool = "pod-outside-pool" // cli/checks reads it
	codeParsers     = "parser-conflict"
	codePolicyMap   = "policy-map"
	codePoolFull    = "pool-exhausted"
	codePortNames   = "port-names"
	codeUnmanaged   = "pod-unmanaged"
)

// Conditions looks at the state of the modules and makes warnings of it. A module that
// knows when a problem begins and ends sets its warning itself. All fields but SourceDir,
// Pools and the functions are required.
type Conditions struct {
	Log       *slog.Logger
	Warnings  *health.Registry
	Mode      policytypes.Mode // of the node
	Endpoints *endpointmanager.Manager
	Policies  *repository.Repository
	Addresses *ipcache.IPCache
	Maps      *pinned.Maps
	SourceDir string   // of objects; empty: none
	StateDirs []string // in which damaged state is set aside

	KubeletPods  iter.Seq[*workload.Pod] // the Pod objects of this node; nil without a kubelet
	HasOldPods   func() bool             // the API server is away, so a pod that has ended still seems to run; nil: never
	Pools        []netip.Prefix          // of this node
	Exhausted    func() []netip.Prefix   // the pools without a free address
	AuditIsMeant bool                    // an audited endpoint gets no warning

	// SharedServices returns the Services whose clients other nodes may forward, and HostPolicy the
	// enforced policy of this node, or nil. KnowsClients reports whether the policies of pods see their addresses. All are set, or none.
	SharedServices func() []loadbalancer.Service
	HostPolicy     func() *policy.SelectorPolicy
	KnowsClients   func() bool
	KubeProxy      bool // its clients count as forwarded too

	mu        sync.Mutex       // one look at a time, so that an older result never replaces a newer one
	first     map[uint8]uint64 // counters of the data plane at the start of the agent, by reason
	missed    dropCounter      // packets that found a program missing
	ports     portNamesSeen
	shortages shortages
	losses    connectionLosses
	waiting   map[uint16]unready // endpoints that are not ready

	unmanaged map[endpoint.Pod]time.Time
}

// unready says since when an endpoint has not been ready, and the last reason for it.
type unready struct {
	since  time.Time
	reason string
}

// portNamesSeen holds the unknown port names and the conflicts of parsers, and the state of policies and pods for
// which they were found.
type portNamesSeen struct {
	index     *policy.Index
	revision  uint64
	pods      int
	names     []string
	conflicts []health.Warning
}

// Run looks again and again until ctx ends.
func (c *Conditions) Run(ctx context.Context) error {
	for n := 0; ; n++ {
		c.look(n%looksPerWalk == 0)
		select {
		case <-ctx.Done():
			return nil
		case <-wait.Beat(conditionsCheck):
		}
	}
}

// Look sets and clears the warnings to fit the present state.
func (c *Conditions) Look() { c.look(true) }

// look leaves the warnings of files that were set aside as they are, unless walk is set.
func (c *Conditions) look(walk bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		c.waiting, c.first = map[uint16]unready{}, map[uint8]uint64{}
	}
	w := c.Warnings
	w.Settle()
	w.Replace(codeForwarded, c.forwardedClients()...)
	if walk {
		w.Replace("set-aside", c.aside()...)
	}
	rows := c.Endpoints.Rows()
	for code, ws := range endpointWarnings(rows, c.Mode) {
		if code != codeAudit || !c.AuditIsMeant {
			w.Replace(code, ws...)
		}
	}
	w.Replace(codeNotReady, notReady(rows, c.waiting, time.Now())...)
	w.Replace(codeOutsidePool, outsidePools(rows, c.Pools)...)
	if c.Exhausted != nil {
		w.Replace(codePoolFull, exhaustedPools(c.Exhausted(), rows, c.KubeletPods)...)
	}
	c.warnOfUnmanaged(rows, time.Now())
	w.Replace(codePortNames, portWarnings(c.unknownPorts(rows), c.SourceDir)...)
	w.Replace(codeParsers, c.ports.conflicts...)
	_, policies := c.Policies.Policies()
	w.Replace(codeAllowAll, switchWarnings(policies)...)
	w.Replace(codeIPCache, ipcacheWarnings(c.Addresses.Problem())...)
	c.losses.warn(w, c.Maps.Backups.Usage(), time.Now())
	c.shortages.warn(w, c.counted, time.Now())
	lost := c.counted(uint8(drop.EventLost))
	w.Replace(codeEvents, when(lost > 0, health.Warning{
		Text: fmt.Sprintf("%d events found no room in the ring since the agent started; weir monitor did not show them", lost),
		Next: "raise event-buffer and restart the agent",
	})...)
	missed := c.missed.update(c.counted(uint8(drop.MissedTailCall)), time.Now())
	w.Replace(codeMissing, when(missed, health.Warning{Breaks: health.BreaksPods,
		Text: "packets were dropped within the last minute, because a program was missing from Weir's program array",
		Next: "the agent restores the programs within policy-check; restart it if this warning stays",
	})...)
}

// counted returns the growth of a counter of the data plane since the agent started, or 0
// if the counter cannot be read.
func (c *Conditions) counted(reason uint8) uint64 {
	now, err := c.Maps.Metrics.Packets(reason)
	if err != nil {
		return 0
	}
	if first, ok := c.first[reason]; !ok || now < first {
		c.first[reason] = now
	}
	return now - c.first[reason]
}

// unknownPorts returns the port names that match nothing. It asks the resolver again only
// if policies or pods have changed.
func (c *Conditions) unknownPorts(rows []*endpoint.Row) []string {
	now := portNamesSeen{index: c.Policies.Index(), revision: c.Policies.Revision()}
	for _, r := range rows {
		if r.State.Alive() && r.Identity != 0 {
			now.pods++
		}
	}
	if s := c.ports; s.index != now.index || s.revision != now.revision || s.pods != now.pods {
		now.names, now.conflicts = c.askPorts(rows)
		c.ports = now
	}
	return c.ports.names
}

// when returns the warning if its condition holds, else none.
func when(holds bool, w health.Warning) []health.Warning {
	if !holds {
		return nil
	}
	return []health.Warning{w}
}

// endpointWarnings returns the warnings about endpoints by code. Every code has an entry,
// so that a warning whose cause is gone is cleared.
func endpointWarnings(rows []*endpoint.Row, node policytypes.Mode) map[string][]health.Warning {
	out := map[string][]health.Warning{codeAudit: nil, codeBandwidth: nil, codeEnforcement: nil, codePolicyMap: nil, codeNoLabels: nil}
	for _, r := range rows {
		add := func(code string, w health.Warning) {
			w.Subject = fmt.Sprintf("endpoint %d", r.ID)
			out[code] = append(out[code], w)
		}
		if r.SettingsInForce().Audit {
			add(codeAudit, health.Warning{Breaks: health.BreaksEnforcement,
				Text: r.Who() + " is in audit mode: connections that its policies deny are let through and only reported",
				Next: fmt.Sprintf("weir endpoint audit %d off", r.ID)})
		}
		if r.State.Alive() && r.BandwidthProblem != "" {
			add(codeBandwidth, bandwidthWarning(r))
		}
		if mode, own := r.SettingsInForce().Enforcement.Own(); own && laxer(mode, node) {
			add(codeEnforcement, health.Warning{Breaks: health.BreaksEnforcement,
				Text: fmt.Sprintf("%s has its own enforcement mode %s, which allows more than the node's mode %s", r.Who(), mode, node),
				Next: fmt.Sprintf("weir endpoint enforcement %d node", r.ID)})
		}
		if r.Degraded != "" {
			add(codePolicyMap, health.Warning{Breaks: health.BreaksPods, Failing: true,
				Text: r.Who() + " loses traffic that its policies allow, because they do not fit the policy map: " + r.Degraded,
				Next: "raise policy-entries and restart the agent, or make the policies smaller"})
		}
		if r.State.Alive() && r.Identity == identity.ReservedInit {
			add(codeNoLabels, health.Warning{Breaks: health.BreaksPods,
				Text: r.Who() + " has no labels: no policy can select it by labels, and everything that is not allowed for reserved:init is denied",
				Next: fmt.Sprintf("put a Pod object with labels into the source folder; weir endpoint log %d shows why there are no labels", r.ID)})
		}
	}
	return out
}

// notReady warns of endpoints that have not been ready for longer than buildPatience. It
// keeps begun up to date, which says since when each endpoint has been waiting. A new
// attempt after a failure does not end the wait.
func notReady(rows []*endpoint.Row, begun map[uint16]unready, now time.Time) (out []health.Warning) {
	waiting := map[uint16]bool{}
	for _, r := range rows {
		w, known := begun[r.ID]
		again := known && r.State != regeneration.StateReady // a new attempt has no reason yet
		oldPrograms := r.Refused != "" && r.InSync()         // the policy is current: CodePrograms warns of it
		if !r.State.Alive() || oldPrograms || r.Reason == "" && !again {
			continue
		}
		waiting[r.ID] = true
		if !known {
			w.since = now
		}
		w.reason = cmp.Or(r.Reason, w.reason)
		begun[r.ID] = w
		if now.Sub(w.since) >= buildPatience {
			out = append(out, health.Warning{Subject: fmt.Sprintf("endpoint %d", r.ID), Breaks: health.BreaksPods, Since: w.since,
				Text: fmt.Sprintf("%s is %s: %s", r.Who(), r.State, w.reason), Next: fmt.Sprintf("weir endpoint log %d", r.ID)})
		}
	}
	maps.DeleteFunc(begun, func(id uint16, _ unready) bool { return !waiting[id] })
	return out
}

// portWarnings warns of port names that match nothing; dir is the source folder, empty if
// there is none.
func portWarnings(names []string, dir string) (out []health.Warning) {
	next := "give a container port of the pod this name, or write the port's number in the rule"
	if dir != "" {
		next += "; weir policy lint " + dir + " shows details"
	}
	for _, n := range names {
		out = append(out, health.Warning{Subject: n, Text: "no pod has a port named " + n + ", so the rule matches nothing on it",
			Next: next})
	}
	return out
}

func ipcacheWarnings(problem error) []health.Warning {
	if problem == nil {
		return nil
	}
	return []health.Warning{{Breaks: health.BreaksPods, Failing: true, Text: fmt.Sprint("the kernel's map of prefixes is not up to date: ", problem),
		Next: "see the agent's log; the agent tries again by itself"}}
}

// aside warns of damaged state that was set aside, until somebody removes it.
func (c *Conditions) aside() (out []health.Warning) {
	all, err := atomicfile.ListAside(c.StateDirs...)
	if err != nil {
		c.Log.Warn("Cannot look for state that was set aside", "error", err)
	}
	seen := map[string]bool{}
	for _, x := range all {
		if seen[x.Path] { // found twice: one directory is usually inside another
			continue
		}
		seen[x.Path] = true
		w := health.Warning{Subject: x.Path, Since: x.Since, Text: x.Of + " could not be used and was set aside as " + x.Path + "; the agent rebuilt its content as far as the agent's records and the kernel have it",
			Next: "look at it, then remove it: rm -r " + x.Path}
		switch {
		case filepath.Base(x.Of) == "endpoint.json":
			w.Breaks = health.BreaksPods
		case filepath.Base(filepath.Dir(x.Of)) == endpoint.SettingsDir:
			w.Breaks = health.BreaksEnforcement // a later pod may lack the enforcement mode that was set for it
		}
		out = append(out, w)
	}
	return out
}

// bandwidthWarning warns of bandwidth limits in a Pod object that cannot be read.
func bandwidthWarning(r *endpoint.Row) health.Warning {
	return health.Warning{Breaks: health.BreaksPods,
		Text: fmt.Sprintf("%s keeps its former bandwidth limits (ingress %s, egress %s): %s", r.Who(), r.Bandwidth.Ingress, r.Bandwidth.Egress, r.BandwidthProblem),
		Next: fmt.Sprintf("correct or remove the annotation of pod %s in the source folder", r.Pod)}
}

// strictest lists the modes, the strictest first.
var strictest = []policytypes.Mode{policytypes.ModeAlways, policytypes.ModeDefault, policytypes.ModeNever}

// laxer reports whether a mode allows more than another.
func laxer(mode, than policytypes.Mode) bool {
	return slices.Index(strictest, mode) > slices.Index(strictest, than)
}
