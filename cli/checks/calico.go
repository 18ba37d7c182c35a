package checks

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/weirnet/weir/pkg/util/spell"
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

// countCalicoPolicies asks the newer group only if the older one has none. Where the older one exists, the newer one
// only mirrors it, so its failure hides nothing.
func (c *cluster) countCalicoPolicies(ctx context.Context) (count int, unread bool) {
	countIn := func(group string) (int, error) {
		return c.count(ctx, group+"/networkpolicies", group+"/globalnetworkpolicies")
	}

	count, older := countIn(calicoPath)
	if count > 0 {
		return count, false
	}

	count, newer := countIn(calicoV3Path)
	if apierrors.IsNotFound(older) {
		return count, isFailure(newer)
	}
	return count, older != nil
}
