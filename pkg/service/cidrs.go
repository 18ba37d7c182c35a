package service

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/weirnet/weir/pkg/util/wait"
)

// PollCIDRs calls set with the prefixes of all ServiceCIDRs when these have changed, until ctx ends.
// It needs no watch, because the Services of a new prefix work before it is known.
func PollCIDRs(
	ctx context.Context, list func(context.Context) ([]networkingv1.ServiceCIDR, error), log *slog.Logger, set func([]netip.Prefix),
) {
	var last []netip.Prefix
	failing := false
	for again := true; again; again = wait.Sleep(ctx, time.Minute) {
		all, err := list(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			log.Info("Cannot read the ServiceCIDRs; the cluster IPs of the API server are balanced all the same", "error", err)
		}
		failing = err != nil
		if failing {
			continue
		}

		var found []netip.Prefix
		for _, c := range all {
			for _, text := range c.Spec.CIDRs {
				if p, err := netip.ParsePrefix(text); err == nil { // the server has checked it
					found = append(found, p.Masked())
				}
			}
		}
		if !slices.Equal(found, last) {
			last = found
			set(found)
		}
	}
}
