package api

import (
	"context"
	"errors"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Endpoints answers the API's questions about the endpoints of the node.
type Endpoints struct {
	Manager     *endpointmanager.Manager
	Attachments *creator.Attachments
	Words       *lxcmap.Config
	Counted     *endpointmanager.Counters
	Rule        func(policytypes.RuleID) (policytypes.RuleRef, bool)

	// The rest is for chained mode.
	AwaitPod   func(context.Context, gen.PodRef) error // runs before an endpoint is made; may be nil
	FixedAudit bool                                    // the settings of the agent choose the audited endpoints
}

// Endpoints lists all endpoints (endpoint/api reader).
func (a *Endpoints) Endpoints() []gen.Endpoint {
	var out []gen.Endpoint
	for _, e := range a.Manager.List() {
		out = append(out, a.model(e))
	}
	return out
}

// Endpoint finds one endpoint.
func (a *Endpoints) Endpoint(ref id.Ref) (gen.Endpoint, bool) {
	e, err := a.Manager.Lookup(ref)
	if err != nil {
		return gen.Endpoint{}, false
	}
	return a.model(e), true
}

func (a *Endpoints) model(e *endpoint.Endpoint) gen.Endpoint {
	r := e.Row()
	passed, _ := e.Progress()
	mac, err := a.Words.MAC(r.ID)
	if err != nil || mac.IsZero() { // not built yet
		mac = r.MAC
	}
	out := gen.Endpoint{
		ID: r.ID, State: gen.EndpointState(r.State), StateReason: r.Reason, ContainerID: r.ContainerID, Network: r.Network, Netns: r.NetNS,
		Pod:      gen.PodRef{Namespace: r.Pod.Namespace, Name: r.Pod.Name, UID: r.Pod.UID},
		Identity: gen.Identity{ID: uint32(r.Identity), Labels: r.Labels.Strings()},
		Labels:   r.Labels.With(r.InfoLabels...).Strings(),
		Interface: gen.Interface{
			HostName: r.HostInterface, HostIndex: r.IfIndex, ContainerName: r.ContainerInterface, Mac: mac.String(), HostMac: r.NodeMAC.String(),
		},
		Policy: policyOf(r),
		Bandwidth: gen.Bandwidth{
			IngressRate: r.Bandwidth.Ingress.Rate, IngressBurst: r.Bandwidth.Ingress.Burst,
			EgressRate: r.Bandwidth.Egress.Rate, EgressBurst: r.Bandwidth.Egress.Burst,
		},
		Created: r.Created, LastStation: string(passed),
	}
	if r.IPv4.IsValid() {
		out.Addressing.Ipv4 = r.IPv4.String()
	}
	if r.IPv6.IsValid() {
		out.Addressing.Ipv6 = r.IPv6.String()
	}
	for name, port := range r.NamedPorts {
		out.NamedPorts = append(out.NamedPorts, gen.NamedPort{Name: name.Name, Proto: name.Proto.String(), Port: port})
	}
	return out
}

// policyOf describes the policy in force and the settings of the endpoint.
func policyOf(r *endpoint.Row) gen.EndpointPolicy {
	out := gen.EndpointPolicy{
		Revision: r.PolicyRevision, NextRevision: r.NextPolicyRevision, Slot: r.Slot, Entries: len(r.RealizedPolicy),
		Ingress: enforcement(r, policytypes.Ingress), Egress: enforcement(r, policytypes.Egress),
		Degraded: r.Degraded != "", DegradedReason: r.Degraded, Enforcement: gen.EnforcementNode,
	}
	_ = copyByName(r.SettingsInForce(), &out) // a test compares names and types
	return out
}

// enforcement says whether the default entry of a direction denies, and whether
// audit mode lets that through; without a policy in force everything is denied.
func enforcement(r *endpoint.Row, dir policytypes.Direction) gen.Enforcement {
	if e, ok := r.RealizedPolicy[policytypes.Key{Direction: dir}]; ok && e.Precedence == policytypes.DefaultPrecedence && e.Verdict == policytypes.Allow {
		return gen.Open
	}
	if r.SettingsInForce().Audit {
		return gen.Audited
	}
	return gen.Enforced
}

// Log is an endpoint's status log (endpoint/api historian).
func (a *Endpoints) Log(ref id.Ref) ([]gen.LogEntry, bool) {
	e, err := a.Manager.Lookup(ref)
	if err != nil {
		return nil, false
	}
	var out []gen.LogEntry
	for _, s := range e.StatusLog() {
		out = append(out, gen.LogEntry{Time: s.Time, Code: gen.LogEntryCode(s.Severity), State: string(s.State), Message: s.Message})
	}
	return out, true
}

// Counters returns the packets and bytes that each rule of the endpoint allowed.
func (a *Endpoints) Counters(ref id.Ref) ([]gen.RuleCounter, bool, error) {
	e, err := a.Manager.Lookup(ref)
	if err != nil {
		return nil, false, nil
	}
	counted, err := a.Counted.Of(e.ID)
	out := []gen.RuleCounter{}
	for _, c := range counted {
		one := gen.RuleCounter{Direction: gen.Direction(c.Direction.String()), Rule: gen.Rule{ID: uint32(c.Rule)}, Packets: c.Packets, Bytes: c.Bytes}
		if ref, ok := a.Rule(c.Rule); ok {
			one.Rule = v1.RuleModel(c.Rule, ref)
		}
		out = append(out, one)
	}
	return out, true, err
}

// Timeline lists the stations that an endpoint has passed.
func (a *Endpoints) Timeline(ref id.Ref) ([]gen.Station, bool) {
	return a.stations(ref, (*endpoint.Endpoint).Timeline)
}

// StartTimeline is Timeline for the endpoint's first build.
func (a *Endpoints) StartTimeline(ref id.Ref) ([]gen.Station, bool) {
	return a.stations(ref, (*endpoint.Endpoint).StartTimeline)
}

func (a *Endpoints) stations(ref id.Ref, passages func(*endpoint.Endpoint) []endpoint.Passage) ([]gen.Station, bool) {
	e, err := a.Manager.Lookup(ref)
	if err != nil {
		return nil, false
	}
	var out []gen.Station
	for _, p := range passages(e) {
		s := gen.Station{Name: string(p.Station), Started: p.Start, DurationMicros: p.Duration.Microseconds(), Error: p.Error}
		if p.Done {
			s.Finished = p.Start.Add(p.Duration)
		}
		out = append(out, s)
	}
	if sent, err := a.Words.FirstPacket(e.ID); err == nil && sent > 0 {
		at := time.Now().Add(sent - bpf.BootTime())
		out = append(out, gen.Station{Name: string(regeneration.StationPacket), Started: at, Finished: at})
	}
	return out, true
}

// Health judges an endpoint.
func (a *Endpoints) Health(_ context.Context, ref id.Ref) (gen.EndpointHealth, bool) {
	e, err := a.Manager.Lookup(ref)
	if err != nil {
		return gen.EndpointHealth{}, false
	}
	h := e.Row().Health()
	out := gen.EndpointHealth{Overall: gen.StateOk, Bpf: healthState(h.Programs), Policy: healthState(h.Policy), Connected: h.Connected, Message: h.Reason}
	if !h.OK {
		out.Overall, out.Next = gen.StateStarting, "weir endpoint log "+ref.String()
		if h.Policy == "degraded" {
			out.Overall = gen.StateFailing
		}
	}
	return out, true
}

func healthState(word string) gen.State {
	switch word {
	case "ok":
		return gen.StateOk
	case "degraded":
		return gen.StateFailing
	case "former":
		return gen.StateWarning
	}
	return gen.StateStarting
}

// Create makes the endpoint of a CNI attachment.
func (a *Endpoints) Create(ctx context.Context, r Request) (gen.Endpoint, bool, error) {
	if a.AwaitPod != nil {
		if err := a.AwaitPod(ctx, gen.PodRef{Namespace: r.PodNamespace, Name: r.PodName, UID: r.PodUID}); err != nil {
			return gen.Endpoint{}, false, err
		}
	}
	e, created, err := a.Attachments.Create(ctx, r.Request)
	if err != nil {
		return gen.Endpoint{}, false, createError(err)
	}
	return a.model(e), created, nil
}

// createError adds code and next step to errors that the caller can correct.
func createError(err error) error {
	var duplicate *endpointmanager.DuplicateError
	switch {
	case errors.As(err, &duplicate):
		return v1.NewError(v1.CodeConflict, err, "")
	case errors.Is(err, id.ErrExhausted):
		return v1.NewError(v1.CodeExhausted, err, "delete endpoints that are no longer used")
	case errors.Is(err, endpoint.ErrKept):
		return v1.NewError(v1.CodeConflict, err, "put the Pod object into the source folder, or recreate the pod; then send the request again")
	case errors.Is(err, endpoint.ErrNotAlive):
		return v1.NewError(v1.CodeConflict, err, "send the request again")
	case errors.Is(err, context.DeadlineExceeded):
		return v1.NewError(v1.CodeTimeout, err, "weir status shows what the agent waits for")
	}
	return err
}

// Delete takes one endpoint down.
func (a *Endpoints) Delete(ctx context.Context, ref id.Ref) (bool, []error) {
	e, err := a.Manager.Lookup(ref)
	if errors.Is(err, endpointmanager.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, []error{err}
	}
	return true, a.Attachments.Delete(ctx, e)
}

// DeleteContainer deletes the endpoints of a container that only selects.
func (a *Endpoints) DeleteContainer(ctx context.Context, containerID, ifName string, only creator.Only) (int, []error) {
	return a.Attachments.DeleteContainer(ctx, containerID, ifName, only)
}
