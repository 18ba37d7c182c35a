package importer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// maxEndpointBytes limits the names and ports of a pod, which every agent keeps in memory.
const maxEndpointBytes = 8 << 10

var (
	errNoIdentity = errors.New("the peer has no WeirIdentity for its labels")
	errUnnumbered = errors.New("its labels have no number here yet")
)

// round is one comparison of some slices with their copies.
type round struct {
	*peer
	claims map[string]labelSet // by name; they need a number
	room   int                 // for further label sets; -1 until it is needed
}

// planSlices returns the writes for some of the changed slices. Call it with the lock.
func (p *peer) planSlices() (writes []write) {
	r := round{peer: p, claims: map[string]labelSet{}, room: -1}
	names := make([]string, 0, roundSize)
	for name := range p.dirty {
		names = append(names, name)
		if len(names) == roundSize {
			break
		}
	}

	for _, name := range names {
		delete(p.dirty, name)
		if send := r.planSlice(name); send != nil {
			writes = append(writes, write{name, send})
		} else {
			delete(p.failed, name)
		}
	}
	return append(writes, r.claimWrites()...)
}

// planSlice returns the request that brings one copy up to date, or nil.
func (r *round) planSlice(name string) func(context.Context) error {
	have := r.sliceCopies.rows[name].value
	want, known := r.wantedSlice(name, have)
	resource := r.cfg.Client.Own().Slices
	switch {
	case !known, have == nil && want == nil:
		return nil
	case have == nil && len(want.Spec.Endpoints) == 0 && name != r.markerName():
		return nil
	case have == nil:
	case want == nil || want.Spec.Node != have.Spec.Node: // a slice never changes its node
		return func(ctx context.Context) error { return resource.Delete(ctx, *have) }
	case reflect.DeepEqual(have.Spec, want.Spec) && sameMarks(have, want):
		return nil
	}
	want.APIVersion, want.Kind = meshapi.APIVersion, "WeirEndpointSlice"
	return put(resource, have, want)
}

// wantedSlice returns nil if there should be no copy. If known is false, the copy stays as it is.
func (r *round) wantedSlice(name string, have *v1alpha1.WeirEndpointSlice) (want *v1alpha1.WeirEndpointSlice, known bool) {
	delete(r.refused, name)
	delete(r.waiting, name)
	source, exists := r.theirs.slices.rows[name]
	switch {
	case name == r.markerName():
		return r.marker(have), true
	case r.namesake:
		return nil, true
	case r.expired && have != nil: // agents would take a missing slice for a sign of a restored store
		return &v1alpha1.WeirEndpointSlice{ObjectMeta: r.copyMeta(name, ""), Spec: v1alpha1.SliceSpec{Node: have.Spec.Node}}, true
	case r.expired, !r.listed(), have != nil && r.theirs.slices.doubts(name, have.Annotations[versionAnnotation]):
		return nil, false
	case !exists || source.problem != "":
		return nil, true
	}

	prefixes, accepted := r.prefixes[source.value.Node]
	if !accepted { // the status names its node if that was refused
		return nil, true
	}

	want = &v1alpha1.WeirEndpointSlice{ObjectMeta: r.copyMeta(name, source.version)}
	want.Spec.Node = meshapi.Qualify(source.value.Node, r.name)
	known = true
	for _, e := range source.value.Endpoints {
		copied, err := r.copyEndpoint(name, e, prefixes)
		if errors.Is(err, errNoIdentity) {
			copied, err = keepLabels(copied, have)
		}

		switch {
		case errors.Is(err, errUnnumbered):
			known = false // the slice is written after the claim
		case err == nil && len(want.Spec.Endpoints) < v1alpha1.SliceSize:
			want.Spec.Endpoints = append(want.Spec.Endpoints, copied)
		case err == nil:
			err = fmt.Errorf("its slice has more than %d pods", v1alpha1.SliceSize)
			fallthrough
		default:
			r.refused[name] = append(r.refused[name], meshapi.Refusal{Kind: "Pod", Name: printable(e.Pod), Reason: printable(err.Error())})
		}
	}
	return want, known
}

// copyEndpoint checks a pod, and gives it the local name and number of its labels.
func (r *round) copyEndpoint(slice string, e v1alpha1.Endpoint, prefixes []netip.Prefix) (v1alpha1.Endpoint, error) {
	if err := checkEndpoint(e, prefixes); err != nil {
		return e, err
	}

	set, exists := r.theirs.sets.rows[identityPrefix+e.Set]
	if set.problem != "" {
		r.waiting[slice] = true
		return e, fmt.Errorf("its WeirIdentity %s is refused: %s", set.name, set.problem)
	}
	if !exists {
		r.waiting[slice] = true
		return e, errNoIdentity
	}

	n, numbered := r.numbers.rows[identityPrefix+set.value.name]
	if !numbered || n.problem != "" {
		r.waiting[slice] = true
		return e, r.claim(set.value)
	}
	e.Set, e.Identity = set.value.name, uint32(n.value.id)
	return e, nil
}

func checkEndpoint(e v1alpha1.Endpoint, prefixes []netip.Prefix) error {
	if len(e.Addresses) == 0 || len(e.Addresses) > 2 {
		return fmt.Errorf("it has %d addresses instead of one or two", len(e.Addresses))
	}
	for _, text := range e.Addresses {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return fmt.Errorf("%q is not an IP address", text)
		}
		if !slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) }) {
			return fmt.Errorf("its address %s is outside the prefixes of its node", a)
		}
	}

	size := len(e.Pod) + len(e.UID)
	for _, port := range e.Ports {
		size += len(`{"name":"","proto":"","port":65535},`) + len(port.Name) + len(port.Proto)
	}
	if size > maxEndpointBytes {
		return fmt.Errorf("its name and ports have more than %d bytes", maxEndpointBytes)
	}
	return nil
}

// keepLabels gives a pod the labels that its copy has. A slice may come before its identity.
func keepLabels(e v1alpha1.Endpoint, have *v1alpha1.WeirEndpointSlice) (v1alpha1.Endpoint, error) {
	if have != nil {
		for _, old := range have.Spec.Endpoints {
			if old.Pod == e.Pod && old.UID == e.UID && slices.Equal(old.Addresses, e.Addresses) {
				e.Set, e.Identity = old.Set, old.Identity
				return e, nil
			}
		}
	}
	return e, errNoIdentity
}

// claim asks for the number of a set. It returns errUnnumbered if that may succeed.
func (r *round) claim(set labelSet) error {
	if _, asked := r.claims[set.name]; asked {
		return errUnnumbered
	}
	if err := r.unclaimed[set.name]; err != nil {
		return fmt.Errorf("its labels got no number: %w", err)
	}

	// Sets without pods count until they are collected, because so long they keep their numbers.
	if r.room < 0 {
		r.room = max(0, r.cfg.maxLabelSets-r.countLabelSets())
	}
	if r.room == 0 {
		return fmt.Errorf("the peer has more than %d label sets; leave out labels by the setting labels", r.cfg.maxLabelSets)
	}
	r.room--
	r.claims[set.name] = set
	return errUnnumbered
}

func (p *peer) countLabelSets() (count int) {
	for _, n := range p.numbers.rows {
		if n.value.peer == p.name {
			count++
		}
	}
	return count
}

func (r *round) claimWrites() (writes []write) {
	if len(r.claims) == 0 {
		return nil
	}
	taken := make(map[identity.NumericIdentity]bool, len(r.numbers.rows))
	for _, n := range r.numbers.rows {
		taken[n.value.id] = true
	}

	meta := r.object.CopyMeta("")
	for _, set := range r.claims {
		writes = append(writes, write{allClaims, func(ctx context.Context) error {
			var o v1alpha1.WeirIdentity
			parsed, err := labels.ParseKey(set.key)
			if err == nil {
				o, err = r.cfg.Client.Own().ClaimIdentity(ctx, parsed, meta, taken)
			}

			r.mu.Lock()
			defer r.mu.Unlock()
			if err != nil {
				r.unclaimed[set.name] = err
				r.markWaiting()
			} else { // without waiting for the event, so that the limit is exact
				r.numbers.take(o.Name, row[number]{name: o.Name, version: o.ResourceVersion, value: numberOf(&o)}, false)
			}
			return err
		}})
	}
	return writes
}
