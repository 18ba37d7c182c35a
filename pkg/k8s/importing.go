package k8s

import (
	"context"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// Follow lists and watches the resource until ctx ends. It gives each complete list to replace, and
// each later change to take. It gives failures to state, and nil whenever a watch has begun.
func (r Resource[T]) Follow(ctx context.Context, replace func([]T), take func(v T, deleted bool), state func(error)) {
	var err error
	for pause := (backoff{}); ctx.Err() == nil; pause.waitAfter(ctx, err) {
		var all []T
		var version string
		if all, version, err = r.list(ctx); err == nil {
			replace(all)
			err = r.watchAfter(ctx, version, state, take)
		}
		if ctx.Err() == nil && statusOf(err) != http.StatusGone { // an expired resource version is normal
			state(err)
		}
	}
}

// Ping asks the server for a list without objects.
func (r Resource[T]) Ping(ctx context.Context) error {
	_, err := r.currentVersion(ctx)
	return err
}

// UpdateStatus replaces the status of an object that was read, unless the object has changed since.
func (r Resource[T]) UpdateStatus(ctx context.Context, v T) (T, error) {
	return r.call(ctx, http.MethodPut, r.pathOf(&v)+"/status", v)
}

// Denied reports whether the server has refused the credentials, or has forbidden the request.
func Denied(err error) bool {
	return statusOf(err) == http.StatusUnauthorized || statusOf(err) == http.StatusForbidden
}

// ClaimIdentity is Store.Claim for a caller that follows the identities itself, and so knows
// which numbers are taken. A new identity gets the metadata.
func (o Own) ClaimIdentity(ctx context.Context, set labels.LabelArray, meta metav1.ObjectMeta, taken map[identity.NumericIdentity]bool) (v1alpha1.WeirIdentity, error) {
	meta.Name = identityName(set)
	for candidate := range store.Candidates(set, 0) {
		if taken[candidate] {
			continue
		}
		if ours, err := o.reserve(ctx, meta.Name, candidate); err != nil {
			return v1alpha1.WeirIdentity{}, err
		} else if !ours {
			continue
		}

		spec := v1alpha1.IdentitySpec{Number: uint32(candidate), Labels: set.Strings()}
		created, err := o.Identities.Create(ctx, v1alpha1.WeirIdentity{ObjectMeta: meta, Spec: spec})
		if Conflict(err) {
			return o.Identities.Get(ctx, meta.Name)
		}
		return created, err
	}
	return v1alpha1.WeirIdentity{}, store.ErrFull
}
