package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

const (
	maxNodes         = 5000 // the most that Kubernetes supports
	maxNodeAddresses = 64   // together with the prefixes

	widen = `if that is right, repeat "weir mesh join", or add it to the WeirPeer`
)

// planNodes returns the writes for all nodes, and notes the prefixes of the accepted ones.
// Call it with the lock.
func (p *peer) planNodes() (writes []write) {
	p.ranges = p.rangesOf(p.object)
	p.revision++
	if !p.listed() && !p.namesake {
		return nil
	}

	wanted, refused := p.wantedNodes()
	for name, have := range p.nodeCopies.rows {
		if have.problem == "" && have.value.Spec.Peer == p.name && wanted[name] == nil {
			writes = append(writes, write{allNodes, func(ctx context.Context) error { return p.nodeResource.Delete(ctx, *have.value) }})
		}
	}

	prefixes := map[string][]netip.Prefix{}
	for name, want := range wanted {
		prefixes[want.Spec.Node] = v1alpha1.Prefixes(want.Spec.PodCIDRs)
		have := p.nodeCopies.rows[name].value
		if have == nil || !reflect.DeepEqual(have.Spec, want.Spec) || !sameMarks(have, want) {
			writes = append(writes, write{allNodes, put(p.nodeResource, have, want)})
		}
	}

	if !reflect.DeepEqual(prefixes, p.prefixes) {
		p.markAllSlices()
	}
	if !slices.Equal(refused, p.refused[allNodes]) {
		p.markSlice(p.markerName())
	}
	p.prefixes, p.refused[allNodes] = prefixes, refused
	p.ranges.unrouted = p.unroutedPrefixes()
	return writes
}

// unroutedPrefixes returns the pod prefixes that only refused nodes have.
func (p *peer) unroutedPrefixes() (out []unrouted) {
	refused := map[string]meshapi.Refusal{}
	for _, r := range p.refused[allNodes] {
		refused[r.Name] = r
	}
	if len(refused) == 0 {
		return nil
	}

	routed := setOf(slices.Concat(slices.Collect(maps.Values(p.prefixes))...))
	pools := usesPools(&p.theirs.agents)
	for _, key := range sortedKeys(p.theirs.nodes.rows) {
		n := p.theirs.nodes.rows[key]
		refusal, ok := refused[n.name]
		if !ok {
			continue
		}
		for _, prefix := range v1alpha1.Prefixes(podCIDRs(n.value, &p.theirs.agents, key, pools)) {
			if !routed.OverlapsPrefix(prefix) {
				out = append(out, unrouted{prefix, refusal})
			}
		}
	}
	return out
}

// wantedNodes returns the copies by their names.
func (p *peer) wantedNodes() (wanted map[string]*meshapi.WeirPeerNode, refused []meshapi.Refusal) {
	wanted = map[string]*meshapi.WeirPeerNode{}
	if p.namesake {
		return wanted, nil
	}

	for name, r := range p.nodeCopies.rows {
		if r.problem != "" || r.value.Spec.Peer != p.name {
			continue
		}
		version := r.value.Annotations[versionAnnotation] // of the WeirNode, if there was one
		if p.theirs.nodes.doubts(name, "") || (version != "" && p.theirs.agents.doubts(name, version)) {
			wanted[name] = r.value
		}
	}

	pools := usesPools(&p.theirs.agents)
	for _, name := range sortedKeys(p.theirs.nodes.rows) {
		n := p.theirs.nodes.rows[name]
		if wanted[name] != nil || n.problem != "" {
			continue
		}

		a := p.theirs.agents.rows[name]
		spec := meshapi.NodeSpec{Peer: p.name, Node: n.name, Encryption: a.value.keys, Silent: n.value.silent}
		spec.PodCIDRs = podCIDRs(n.value, &p.theirs.agents, name, pools)
		spec, err := p.ranges.admitNode(spec, n.value, p.nodeCopies.rows[name].value)
		if err == nil && len(wanted) >= maxNodes {
			err = fmt.Errorf("the peer has more than %d nodes", maxNodes)
		}
		if err != nil {
			refused = append(refused, meshapi.Refusal{Kind: "Node", Name: n.name, Reason: printable(err.Error())})
			continue
		}
		wanted[name] = &meshapi.WeirPeerNode{ObjectMeta: p.copyMeta(name, a.version), Spec: spec}
		wanted[name].APIVersion, wanted[name].Kind = meshapi.APIVersion, meshapi.NodeKind
	}
	return wanted, refused
}

// admitNode adds the addresses to a spec, and checks it. have is the present copy, or nil.
func (r ranges) admitNode(spec meshapi.NodeSpec, n node, have *meshapi.WeirPeerNode) (meshapi.NodeSpec, error) {
	for _, a := range n.internal {
		if !a.IsGlobalUnicast() || !r.nodes.Contains(a) {
			return spec, fmt.Errorf("its address %s is outside nodeCIDRs; %s", a, widen)
		}
		spec.Addresses = append(spec.Addresses, a.String())
	}
	for _, a := range n.external {
		if a.IsGlobalUnicast() && r.nodes.Contains(a) { // the mesh usually does not use a public address
			spec.Addresses, spec.External = append(spec.Addresses, a.String()), append(spec.External, a.String())
		}
	}

	texts := spec.PodCIDRs
	spec.PodCIDRs = nil
	for _, text := range texts {
		prefix, err := netip.ParsePrefix(text)
		prefix = prefix.Masked()
		if err != nil || prefix.Addr().Is4In6() || !prefix.Addr().IsGlobalUnicast() {
			return spec, fmt.Errorf("%q is not a prefix that pods can have", text)
		}
		if !r.pods.ContainsPrefix(prefix) {
			return spec, fmt.Errorf("its pod prefix %s is outside podCIDRs; %s", prefix, widen)
		}
		spec.PodCIDRs = append(spec.PodCIDRs, prefix.String())
	}

	switch {
	case len(spec.Addresses) == 0:
		return spec, errors.New("it has no address in nodeCIDRs")
	case len(spec.Addresses)+len(spec.PodCIDRs) > maxNodeAddresses:
		return spec, fmt.Errorf("it has more than %d addresses and prefixes", maxNodeAddresses)
	case len(meshapi.Qualify(spec.Node, spec.Peer)) > validation.DNS1123SubdomainMaxLength:
		return spec, fmt.Errorf("its name and the peer's have more than %d characters", validation.DNS1123SubdomainMaxLength-1)
	}

	var held []netip.Prefix
	if have != nil {
		held = have.Spec.Prefixes()
	}
	for _, prefix := range spec.Prefixes() {
		if err := r.checkFree(prefix, slices.Contains(held, prefix)); err != nil {
			return spec, err
		}
	}
	return spec, nil
}
