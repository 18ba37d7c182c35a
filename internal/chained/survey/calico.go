package survey

import (
	"context"
	"encoding/json"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/weirnet/weir/pkg/spell"
)

// checkCalicoPolicies warns that Weir's verdicts leave them out. They never prevent the install, so a
// missing right to list them does not take the verdict away.
func (c *cluster) checkCalicoPolicies(ctx context.Context) {
	switch count, unread := c.countCalicoPolicies(ctx); {
	case count > 0:
		c.warn("calico-policies", "the cluster has "+spell.Count(count, "policy")+" of Calico; Weir does not enforce these kinds, and its agents' verdicts leave them out",
			"keep Calico running, or rewrite them; this command judges them: weir policy table --live")
	case unread && c.runs(calico):
		c.Unseen = append(c.Unseen, "Calico's own policies, which Weir does not enforce")
	}
}

func (c *cluster) countCalicoPolicies(ctx context.Context) (count int, unread bool) {
	for _, group := range []string{calicoPath, calicoV3Path} {
		if count > 0 {
			break
		}
		for _, resource := range []string{"/networkpolicies", "/globalnetworkpolicies"} {
			err := c.api.List(ctx, group+resource, func(json.RawMessage) { count++ })
			unread = unread || (err != nil && !apierrors.IsNotFound(err) && group == calicoPath)
		}
	}
	return count, unread
}
