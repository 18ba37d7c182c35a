package loader

import (
	"context"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
)

// The built-in shapes whose programs read netfilter's entries. The hooks of each are the slots of its program array.
var (
	// Outside takes outside traffic around the stack.
	Outside = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_outside.c", Hooks: []Hook{
		{Name: "in", Body: "weir_cut_in"},
		{Name: "out", Body: "weir_cut_out"},
		{Name: "reply", Body: "weir_reply_out"},
	}}}

	// Datagrams does so for UDP between the pods of two nodes.
	Datagrams = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_datagrams.c", Hooks: []Hook{
		{Name: "in", Body: "weir_datagram_in"},
		{Name: "out", Body: "weir_datagram_out"},
	}}}

	// Forwarded finds the addresses of kube-proxy's clients.
	Forwarded = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_forwarded.c", Hooks: []Hook{
		{Name: "pod", Body: "weir_note_client"},
		{Name: "tunnel", Body: "weir_tell_client"},
	}}}
)

// loadAgain is the pause after a refusal. Another program may load nf_conntrack meanwhile.
const loadAgain = 10 * time.Minute

// Optional loads one of those shapes, which only a kernel whose nf_conntrack has BTF takes. It is not safe for concurrent use.
type Optional struct {
	loader *Loader
	shape  Shape

	programs  []bpf.Program // nil: not loaded
	refusal   error
	refusedAt time.Time
}

// Optional returns an Optional that has loaded nothing yet.
func (l *Loader) Optional(shape Shape) *Optional { return &Optional{loader: l, shape: shape} }

// Programs returns the programs by slot, or the reason why they cannot be loaded. It logs that reason too.
func (o *Optional) Programs(ctx context.Context) ([]bpf.Program, error) {
	if o.programs != nil || time.Since(o.refusedAt) < loadAgain {
		return o.programs, o.refusal
	}

	byHook, err := o.loader.Shared(ctx, o.shape)
	o.refusal = err
	if err != nil {
		if ctx.Err() == nil {
			o.refusedAt = time.Now()
			o.loader.cfg.Logger.Info("Going on without optional programs, which need a kernel whose nf_conntrack has BTF", "source", o.shape.Kind.Source, "error", err)
		}
		return nil, err
	}

	for _, hook := range o.shape.Kind.Hooks {
		o.programs = append(o.programs, byHook[hook.Name])
	}
	return o.programs, nil
}
