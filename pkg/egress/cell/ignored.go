package cell

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	codeIgnored         = "egress-off"
	lookForIgnoredEvery = time.Minute
)

// warnOfIgnored names the policies in the API server while the gateway is off, as after an upgrade without its value.
func (c Config) warnOfIgnored(ctx context.Context, warnings *health.Registry) error {
	for c.Kubernetes != nil && ctx.Err() == nil {
		names, err := storedPolicies(ctx, c.Kubernetes)
		switch {
		case k8s.Denied(err): // only the chart grants the right while the gateway is off
			return nil
		case len(names) > 0:
			warnings.Set(health.Warning{
				Code:   codeIgnored,
				Breaks: health.BreaksEnforcement,
				Text:   "the egress gateway is off, so the pods of these policies leave with their usual address: " + spell.FirstFew(names, 3),
				Next:   "set the chart's value egressGateway.enabled, or delete the CiliumEgressGatewayPolicies",
			})
		case err == nil || k8s.NotFound(err):
			warnings.Replace(codeIgnored)
		}
		wait.Sleep(ctx, lookForIgnoredEvery)
	}
	return nil
}

// storedPolicies begins with the discovery, because a server forbids the list of a kind that it does not have.
func storedPolicies(ctx context.Context, server *k8s.Client) (names []string, _ error) {
	type resources struct {
		metav1.ObjectMeta `json:"metadata"`    // which the client expects of every answer
		Resources         []metav1.APIResource `json:"resources"`
	}

	kind := kinds.EgressGateway
	served, err := k8s.At[resources](server, "/apis/"+kind.Group).Get(ctx, kind.Versions[0])
	if !slices.ContainsFunc(served.Resources, func(r metav1.APIResource) bool { return r.Name == kind.Resource }) {
		return nil, err
	}

	all, err := k8s.Metadata(server, kind.Path(kind.Versions[0])).List(ctx)
	for _, p := range all {
		names = append(names, p.Name)
	}
	return names, err
}
