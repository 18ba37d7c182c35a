package k8s

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sort"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/wait"
)

func toEntry(e store.Endpoint) v1alpha1.Endpoint {
	out := v1alpha1.Endpoint{Identity: uint32(e.Identity), Set: e.Set, Pod: e.Pod, UID: e.UID}
	if e.Object != nil {
		out.Description = Describe(e.Object)
	}
	for _, a := range e.Addresses {
		out.Addresses = append(out.Addresses, a.String())
	}
	for _, p := range e.Ports {
		out.Ports = append(out.Ports, v1alpha1.Port(p))
	}
	return out
}

func fromEntry(node string, e v1alpha1.Endpoint) (_ store.Endpoint, ok bool) {
	out := store.Endpoint{Node: node, Identity: identity.NumericIdentity(e.Identity), Set: e.Set, Pod: e.Pod, UID: e.UID}
	for _, text := range e.Addresses {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return out, false
		}
		out.Addresses = append(out.Addresses, a)
	}
	for _, p := range e.Ports {
		out.Ports = append(out.Ports, store.Port(p))
	}
	return out, len(out.Addresses) > 0
}

// oldestFirst sorts objects by their last change.
func oldestFirst[T any](objects []T) []T {
	sort.Slice(objects, func(i, j int) bool { // slices.SortFunc would copy both objects to the heap
		return older(meta(&objects[i]).GetResourceVersion(), meta(&objects[j]).GetResourceVersion())
	})
	return objects
}

// takeSlice adds an event to a change.
func (s *Store) takeSlice(c *store.Change, o v1alpha1.WeirEndpointSlice, deleted bool) {
	node := o.Spec.Node
	delete(s.doubted, o.Name)
	if s.versions[o.Name] = o.ResourceVersion; deleted {
		o.UID, o.Spec.Endpoints = "", nil
		delete(s.versions, o.Name)
	}
	if isPeerSign(o) && !deleted {
		wait.Signal(s.client.joined)
	}
	if node == s.node {
		s.noteOwn(o)
	}
	if o.HasPublisher() {
		s.takesObjects = true
	}
	ofNode := s.keys[node]
	if ofNode == nil {
		ofNode = map[string][]netip.Addr{}
	}
	before := ofNode[o.Name]
	delete(ofNode, o.Name)
	delete(s.damaged, o.Name)
	for _, entry := range o.Spec.Endpoints {
		if e, ok := fromEntry(node, entry); ok {
			if node == s.node && entry.Workload != "" {
				e.Object = withDescription(entry.Description)
			}
			c.Endpoints, ofNode[o.Name] = append(c.Endpoints, e), append(ofNode[o.Name], e.Key().Address)
		} else {
			s.damaged[o.Name] = true
		}
	}
	for _, keys := range ofNode {
		before = slices.DeleteFunc(before, func(a netip.Addr) bool { return slices.Contains(keys, a) })
	}
	for _, a := range before {
		c.GoneEndpoints = append(c.GoneEndpoints, store.Key{Node: node, Address: a})
	}
	if s.keys[node] = ofNode; len(ofNode) == 0 {
		delete(s.keys, node)
	}
}

// noteOwn keeps the newest version of a slice of this node. The answer to a write and its event come in any order.
func (s *Store) noteOwn(o v1alpha1.WeirEndpointSlice) {
	if !older(o.ResourceVersion, s.own[o.Name].ResourceVersion) {
		s.own[o.Name] = o
	}
}

// slicesDiffer reports whether somebody else has changed what this node has published.
func (s *Store) slicesDiffer() bool { return s.hasWritten && len(s.sliceWrites()) > 0 }

// Publish implements store.Store.
func (s *Store) Publish(ctx context.Context, all []store.Endpoint) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.published, s.hasWritten = nil, false
	s.withdrawn = map[string]bool{}
	for _, e := range all {
		if e.Identity == 0 && e.UID != "" {
			s.withdrawn[e.UID] = true
		} else if len(e.Addresses) > 0 {
			s.published = append(s.published, toEntry(e))
		}
	}
	if err := s.usable(); err != nil {
		return err
	}
	resource := s.client.Own().Slices
	for _, o := range s.sliceWrites() {
		write := resource.Update
		if o.UID == "" {
			write, o.ObjectMeta = resource.Create, metav1.ObjectMeta{Name: o.Name}
		}
		s.mu.Unlock()
		o, err := write(ctx, o)
		s.mu.Lock()
		if err != nil { // after a conflict the watch brings the present version
			return err
		}
		s.noteOwn(o)
	}
	if s.hasWritten = len(s.sliceWrites()) == 0; !s.hasWritten {
		return errors.New("the WeirEndpointSlices of this node changed while they were written")
	}
	return nil
}

// sliceWrites returns the slices that must be written for the published endpoints. An endpoint
// never moves to another slice, because other nodes would lose it for a moment.
func (s *Store) sliceWrites() (out []v1alpha1.WeirEndpointSlice) {
	missing := map[string]v1alpha1.Endpoint{} // by first address
	for _, e := range s.published {
		missing[e.Addresses[0]] = e
	}
	next := oldestFirst(slices.Collect(maps.Values(s.own)))
	slices.Reverse(next) // if an endpoint is in two slices, other nodes have that of the newer one
	for i := range next {
		var stay []v1alpha1.Endpoint
		next[i].Spec.PodsRemain = false
		for _, e := range next[i].Spec.Endpoints {
			if now, ok := missing[e.Addresses[0]]; ok {
				stay = append(stay, now)
				delete(missing, e.Addresses[0])
			} else if e.Workload != "" && (s.hasLeft || s.withdrawn[e.UID]) {
				next[i].Spec.PodsRemain = true
			}
		}
		next[i].Spec.Endpoints = stay
	}
	fresh := slices.Sorted(maps.Keys(missing))
	for i, number := 0, 0; len(fresh) > 0; i++ {
		for ; i == len(next); number++ {
			if name := fmt.Sprintf("%s-%d", s.node, number); s.own[name].Name == "" {
				next = append(next, v1alpha1.WeirEndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.SliceSpec{Node: s.node}})
			}
		}
		for spec := &next[i].Spec; len(fresh) > 0 && len(spec.Endpoints) < v1alpha1.SliceSize; fresh = fresh[1:] {
			spec.Endpoints = append(spec.Endpoints, missing[fresh[0]])
		}
	}
	return slices.DeleteFunc(next, func(o v1alpha1.WeirEndpointSlice) bool {
		return reflect.DeepEqual(o.Spec.Endpoints, s.own[o.Name].Spec.Endpoints) || len(o.Spec.Endpoints)+len(s.own[o.Name].Spec.Endpoints) == 0
	})
}
