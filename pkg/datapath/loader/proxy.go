package loader

import (
	"context"
	"fmt"
	"slices"
)

// Proxy is the shape of a node with L7 rules. It has the programs of a pod, compiled with
// redirects, and two for the proxy. One object serves nodes of any address family.
var Proxy = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_proxy.c", Hooks: slices.Concat(pod.Hooks, []Hook{
	{Name: HookFromProxy, Body: "weir_from_proxy"},
	{Name: HookListener, Body: "weir_listener"},
})}}

// The hooks of Proxy's own programs, as Shared names them.
const (
	HookFromProxy = "proxy"
	HookListener  = "listener"
)

// Supersede makes all entry programs of the shape old jump into the bodies of the shape next.
// No endpoint needs a build for that, and no packet is lost.
func (l *Loader) Supersede(ctx context.Context, old, next Shape) error {
	from, err := l.prepare(ctx, old)
	if err != nil {
		return err
	}
	to, err := l.prepare(ctx, next)
	if err != nil || from == to {
		return err
	}
	l.arrays.Lock()
	defer l.arrays.Unlock()
	from.successor = to
	for slot := range from.calls.MaxEntries() {
		if err := from.calls.Put(slot, to.bodies[slot]); err != nil {
			return fmt.Errorf("put a body of shape %s into the program array of shape %s: %w", next, old, err)
		}
	}
	return nil
}
