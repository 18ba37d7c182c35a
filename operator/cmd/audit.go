package cmd

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/operator/crds"
	"github.com/weirnet/weir/operator/status"
	"github.com/weirnet/weir/operator/webhook"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/util/wait"
)

const ciliumGroup = "cilium.io"

// enforcesNothing reports whether Weir is only on trial, and so must not disturb another product.
func (o *operator) enforcesNothing() bool { return o.audit && len(o.enforced()) == 0 }

// review only warns of an invalid policy while nothing is enforced.
func (o *operator) review(w http.ResponseWriter, r *http.Request) {
	handler := webhook.Validator
	if o.enforcesNothing() {
		handler = webhook.Adviser
	}
	handler(o.metrics.countReview)(w, r)
}

// hasForeignCRDs reports whether another product owns the group cilium.io. A managed Cilium may
// have CiliumEndpoints and no policies.
func hasForeignCRDs(ctx context.Context, client dynamic.Interface) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for _, resource := range []string{"ciliumnetworkpolicies", "ciliumclusterwidenetworkpolicies", "ciliumcidrgroups", "ciliumendpoints"} {
		switch crd, err := client.Resource(crds.Resource).Get(ctx, resource+"."+ciliumGroup, metav1.GetOptions{}); {
		case apierrors.IsNotFound(err):
		case err != nil:
			return false, fmt.Errorf("find the owner of the CRDs of %s: %w; check the operator's rights", ciliumGroup, err)
		case crd.GetLabels()[v1alpha1.SchemaLabel] == "":
			return true, nil
		}
	}
	return false, nil
}

func (o *operator) ensurePolicyCRDs(ctx context.Context, client dynamic.Interface) error {
	if o.enforcesNothing() {
		if foreign, err := hasForeignCRDs(ctx, client); foreign || err != nil {
			return err
		}
	}
	return crds.Ensure(ctx, client, ciliumGroup)
}

// reportValidity keeps the condition Valid until ctx ends. It begins anew when the first label comes or the last one goes.
func (o *operator) reportValidity(ctx context.Context, client dynamic.Interface) {
	for ctx.Err() == nil {
		isTrial := o.enforcesNothing()
		term, end := context.WithCancel(ctx)
		var report sync.WaitGroup
		report.Go(func() { o.reportValidityOf(term, client, isTrial) })

		for o.enforcesNothing() == isTrial && ctx.Err() == nil {
			wait.Sleep(ctx, glance)
		}
		end()
		report.Wait()
	}
}

// reportValidityOf spares the policies of other products during a trial. Cilium has a condition of the same name.
func (o *operator) reportValidityOf(ctx context.Context, client dynamic.Interface, isTrial bool) {
	if !isTrial {
		status.Run(ctx, client, o.log, nil)
		return
	}

	foreign, err := hasForeignCRDs(ctx, client)
	for ; err != nil; foreign, err = hasForeignCRDs(ctx, client) {
		o.log.Warn("cannot report on policies", "error", err)
		if !wait.Sleep(ctx, 5*time.Second) {
			return
		}
	}

	skipped := []string{"policy.networking.k8s.io"}
	if foreign {
		skipped = append(skipped, ciliumGroup)
	}
	o.log.Info("nothing is enforced, so the CRDs and policies of other products are left alone", "groups", skipped)
	status.Run(ctx, client, o.log, skipped)
}
