package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
)

// Codes of the warnings.
const (
	codeForeign = "foreign-program"
	codeLink    = "pod-link"
)

const (
	loadTimeout = 30 * time.Second
	delPatience = 5 * time.Second // for the CNI DEL of a pod whose link is gone
)

// Repairer repairs the endpoints of a node. All exported fields but Owner are required.
type Repairer struct {
	Warnings  *health.Registry
	Endpoints *endpointmanager.Manager
	Builder   *regenerator.Regenerator
	Datapath  regenerator.Datapath
	Links     regenerator.Links // used if Owner is nil
	Owner     regenerator.Owner
	Maps      *pinned.Maps

	seen map[*endpoint.Endpoint]*seen
}

// seen is the result of the last check of a link.
type seen struct {
	stamp    attach.Stamp
	verified attach.Attached // the programs that were found right for layout
	layout   regeneration.Layout
	foreign  []string
	failure  error
	gone     time.Time // since when the link is missing
}

// Steps returns the steps for a Keeper.
func (p *Repairer) Steps() []upkeep.Step {
	if p.Owner == nil {
		p.Owner = regenerator.WeirOwner{Links: p.Links}
	}
	p.seen = map[*endpoint.Endpoint]*seen{}
	return []upkeep.Step{
		{Name: "Map entries of pods", Repair: p.entries},
		{Name: "Links of pods", Topic: upkeep.TopicNetwork, On: upkeep.DamageHooks | upkeep.DamageLink, Repair: p.links},
		{Name: "TCX programs of pods", Repair: p.unannounced},
	}
}

// unannounced checks the links whose programs on TCX have changed, and those with a problem.
func (p *Repairer) unannounced(ctx context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	var scope upkeep.Scope
	for _, e := range p.Endpoints.List() {
		if s, index := p.seen[e], e.Row().IfIndex; s == nil || s.failure != nil || !s.gone.IsZero() || s.stamp != attach.StampOf(index) {
			scope.Links = append(scope.Links, index)
		}
	}
	return p.links(ctx, scope, r)
}

func (p *Repairer) links(ctx context.Context, scope upkeep.Scope, r *upkeep.Result) error {
	for _, e := range p.Endpoints.List() {
		row := e.Row()
		if !scope.Has(row.IfIndex) || !row.Built() && !row.Restored {
			continue
		}
		if p.seen[e] == nil {
			p.seen[e] = &seen{}
		}
		if !p.Builder.IfIdle(e, func(row *endpoint.Row) { p.seen[e].failure = p.link(ctx, e, row, r) }) {
			r.Later = append(r.Later, row.IfIndex)
		}
	}
	maps.DeleteFunc(p.seen, func(e *endpoint.Endpoint, _ *seen) bool { return !e.Row().State.Alive() })
	p.warn()
	return nil
}

// link repairs the programs of an endpoint, and then its link.
func (p *Repairer) link(ctx context.Context, e *endpoint.Endpoint, row *endpoint.Row, r *upkeep.Result) error {
	s := p.seen[e]
	host, err := p.Owner.Find(row.Link)
	if errors.Is(err, link.ErrNotFound) {
		return s.missing()
	}
	s.gone = time.Time{}
	if err != nil || !row.Built() && !host.Up { // its ADD was interrupted
		return err
	}
	if err = p.programs(ctx, e, row, r); err == nil && row.Built() {
		err = p.Owner.Repair(row, r)
	}
	if host.XDP != 0 {
		s.foreign = append(s.foreign, fmt.Sprintf("program %d on the XDP hook", host.XDP))
	}
	if err != nil {
		if _, gone := p.Owner.Find(row.Link); errors.Is(gone, link.ErrNotFound) {
			return s.missing()
		}
	}
	return err
}

func (s *seen) missing() error {
	if s.gone.IsZero() {
		*s = seen{gone: time.Now()}
	}
	if time.Since(s.gone) < delPatience {
		return nil
	}
	return errors.New("the link was deleted, and only the container runtime can make a new one")
}

// programs returns nil if the right programs run on the link afterwards.
func (p *Repairer) programs(ctx context.Context, e *endpoint.Endpoint, row *endpoint.Row, r *upkeep.Result) error {
	s, layout := p.seen[e], row.Desired()
	if row.Built() {
		layout = *row.Layout
	}
	s.stamp, s.foreign = attach.StampOf(row.IfIndex), nil
	right, err := p.verify(s, layout, row.Built())
	if right || err != nil {
		return err
	}
	if err = p.reload(ctx, layout); err == nil {
		if right, err = p.verify(s, layout, true); err == nil && !right {
			err = errors.New("another program or an ingress qdisc has taken their place")
		}
	}
	if err != nil {
		return p.Owner.Unprotected(row.IfIndex, fmt.Errorf("its programs cannot be restored: %w", err))
	}
	r.Note(upkeep.Program, "a program on the link of %s was removed or replaced", row.Who())
	e.Regenerate(regeneration.LevelPolicy, "its programs were restored") // the changed row makes them move to TCX
	return nil
}

// verify reports whether Weir's programs are on both hooks. With exact, they must be the
// current ones for the layout.
func (p *Repairer) verify(s *seen, l regeneration.Layout, exact bool) (bool, error) {
	a, err := attach.Query(l.IfIndex)
	if err != nil || a.From == 0 || a.To == 0 {
		return false, err
	}
	if exact && (a != s.verified || l != s.layout) {
		if !p.Datapath.Current(l) {
			return false, nil
		}
		s.verified, s.layout = a, l
	}
	s.foreign = attach.InFront(l.IfIndex, a)
	return true, nil
}

func (p *Repairer) reload(ctx context.Context, l regeneration.Layout) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout) // a stopping agent finishes the repair
	defer cancel()
	programs, err := p.Datapath.Load(ctx, l)
	if err != nil {
		return err
	}
	return errors.Join(programs.Attach(ctx), programs.Close())
}

func (p *Repairer) warn() {
	var foreign, failed []health.Warning
	for e, s := range p.seen {
		row := e.Row()
		if len(s.foreign) > 0 {
			foreign = append(foreign, health.Warning{Subject: row.HostInterface, Breaks: health.BreaksEnforcement,
				Text: fmt.Sprintf("packets of %s can bypass its policy, because others get them before Weir: %s", row.Who(), strings.Join(s.foreign, ", ")),
				Next: "find the owner with: bpftool net show dev " + row.HostInterface})
		}
		if s.failure != nil {
			breaks := health.BreaksPods
			if errors.Is(s.failure, regenerator.ErrOpen) {
				breaks = health.BreaksEnforcement
			}
			failed = append(failed, health.Warning{Subject: row.HostInterface, Breaks: breaks,
				Text: fmt.Sprintf("the link of %s cannot be repaired: %v", row.Who(), s.failure),
				Next: "remove the cause or recreate the pod; the agent tries again by itself"})
		}
	}
	p.Warnings.Replace(codeForeign, foreign...)
	p.Warnings.Replace(codeLink, failed...)
}
