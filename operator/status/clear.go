package status

import (
	"context"
	"errors"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
)

// ClearEnforced removes the condition Enforced from all policies. A running operator writes it again
// while there are WeirNodes.
func ClearEnforced(ctx context.Context, c *k8s.Client) error {
	var errs []error
	for _, r := range withEnforced(c) {
		policies, err := r.List(ctx)
		errs = append(errs, k8s.IgnoreRace(err)) // a cluster needs no CRDs
		for _, p := range policies {
			errs = append(errs, clearEnforced(ctx, r, p))
		}
	}
	return errors.Join(errs...)
}

// clearEnforced keeps another product's condition of that name.
func clearEnforced(ctx context.Context, r k8s.Resource[policy], p policy) error {
	others := slices.DeleteFunc(slices.Clone(p.Status.Conditions), func(c metav1.Condition) bool {
		return c.Type == "Enforced" && slices.Contains([]string{reasonAllNodes, reasonNodesLag, reasonAudit, reasonRefused, reasonTooLarge}, c.Reason)
	})
	if len(others) == len(p.Status.Conditions) {
		return nil
	}
	_, err := r.Patch(ctx, p, "status", map[string]any{"conditions": others})
	return k8s.IgnoreRace(err)
}
