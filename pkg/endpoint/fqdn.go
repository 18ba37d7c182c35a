package endpoint

import (
	"context"

	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// NameRefresher does the work of the station fqdn.
type NameRefresher interface {
	// RefreshNames returns when the proxy has written the addresses that it knows for the
	// selectors to the kernel. It must not wait for new identities, because those wait for
	// builds; pkg/proxy/fqdn makes them before a policy is imported.
	RefreshNames(ctx context.Context, selectors []policytypes.NameMatch) error
}

// NameSelectors returns the toFQDNs selectors of a policy; they may repeat.
func NameSelectors(p *policy.SelectorPolicy) (selectors []policytypes.NameMatch) {
	for i := range p.Egress.Rules {
		for _, peer := range p.Egress.Rules[i].Peers {
			if peer.Name != "" {
				selectors = append(selectors, peer.Name)
			}
		}
	}
	return selectors
}

// RefreshNames runs before a policy with toFQDNs is put in force, so that the addresses which
// a pod has already looked up work at once. A failure is noted but does not stop the build:
// it only leaves addresses closed, whereas the former policy may allow too much.
func (e *Endpoint) RefreshNames(ctx context.Context, r NameRefresher, selectors []policytypes.NameMatch) {
	if err := r.RefreshNames(ctx, selectors); err != nil {
		e.Note(TopicPolicy, SeverityWarning, "addresses of DNS names may stay closed until the proxy answers: %v", err)
	}
}
