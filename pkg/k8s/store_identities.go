package k8s

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
)

func identityName(set labels.LabelArray) string { return "i-" + store.SetName(set) }

// takeIdentity adds an event to a change. It leaves out an object whose name is not that of its
// labels, or whose number belongs to another.
func (s *Store) takeIdentity(c *store.Change, o v1alpha1.WeirIdentity, deleted bool) {
	id := identity.NumericIdentity(o.Spec.Number)
	delete(s.damaged, o.Name)
	if deleted {
		if s.names[id] == o.Name {
			delete(s.names, id)
			delete(s.numbers, o.Name)
			c.GoneIdentities = append(c.GoneIdentities, id)
		}
		return
	}
	set, err := labels.ParseArray(o.Spec.Labels...)
	if other, taken := s.names[id]; err != nil || identityName(set) != o.Name || !store.Shareable(id) || taken && other != o.Name {
		s.damaged[o.Name] = true
		return
	}
	s.names[id], s.numbers[o.Name], c.Identities[id] = o.Name, id, set
}

// Claim implements store.Store. It writes nothing for a known set, because the slices say which
// numbers are in use.
func (s *Store) Claim(ctx context.Context, set labels.LabelArray, prefer identity.NumericIdentity) (identity.NumericIdentity, error) {
	name := identityName(set)
	for candidate := range store.Candidates(set, prefer) {
		s.mu.Lock()
		known, taken, err := s.numbers[name], s.names[candidate] != "", s.usable()
		s.mu.Unlock()
		switch {
		case known != 0:
			return known, nil
		case err != nil:
			return 0, err
		case taken:
			continue
		}
		if ours, err := s.client.Own().reserve(ctx, name, candidate); err != nil {
			return 0, err
		} else if ours {
			return s.createIdentity(ctx, set, candidate)
		}
	}
	return 0, store.ErrFull
}

// reserve reports whether a number is reserved for a set, by this call or an earlier one of any node.
func (o Own) reserve(ctx context.Context, holder string, id identity.NumericIdentity) (bool, error) {
	claims, name := o.Claims, v1alpha1.NumberClaim(uint32(id))
	c, err := claims.Create(ctx, v1alpha1.WeirClaim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.ClaimSpec{Holder: holder}})
	if Conflict(err) {
		c, err = claims.Get(ctx, name)
	}
	return c.Spec.Holder == holder && !c.Expiring, err
}

// createIdentity gives a set a reserved number. If another node was first, its number counts.
func (s *Store) createIdentity(ctx context.Context, set labels.LabelArray, id identity.NumericIdentity) (identity.NumericIdentity, error) {
	identities, name, spec := s.client.Own().Identities, identityName(set), v1alpha1.IdentitySpec{Number: uint32(id)}
	for _, l := range set {
		spec.Labels = append(spec.Labels, l.String())
	}
	o, err := identities.Create(ctx, v1alpha1.WeirIdentity{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec})
	if Conflict(err) {
		o, err = identities.Get(ctx, name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.damaged[name] {
		return 0, fmt.Errorf("the WeirIdentity of these labels has other labels, or the number of another; run: kubectl delete weiridentity %s", name)
	}
	return identity.NumericIdentity(o.Spec.Number), err
}

// Release implements store.Store. It has nothing to write.
func (s *Store) Release(context.Context, identity.NumericIdentity) error { return nil }
