package status

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/pkg/policy/learning"
)

// deleteExpired removes the policy that a killed "weir policy learn" has left behind. Before its deadline, it asks for another call.
func (k kind) deleteExpired(ctx context.Context, client dynamic.Interface, o *unstructured.Unstructured, callAfter func(time.Duration)) error {
	deadline, _ := learning.Deadline(o.GetKind(), o.GetName(), o.GetAnnotations()) // the report has the error
	if deadline.IsZero() {
		return nil
	}
	if left := time.Until(deadline); left > 0 {
		callAfter(left)
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// The next session's policy has the same name.
	onlyThis := metav1.NewPreconditionDeleteOptions(string(o.GetUID()))
	return client.Resource(o.GroupVersionKind().GroupVersion().WithResource(k.resource)).Delete(ctx, o.GetName(), *onlyThis)
}
