package ui

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
)

// selected is a workload with its selector.
type selected struct {
	suggest.Pods
	name string
}

// selectPods returns the selectors for the pods of a party, which are all in one namespace.
func (o *offer) selectPods(ends []simulate.End) (all []selected, err error) {
	namespace, _, _ := strings.Cut(ends[0].Name, "/")
	if strings.HasSuffix(namespace, "~") {
		return nil, fmt.Errorf("the namespace %s is made up from a selector; add the real one and its pods to the directory", namespace)
	}

	wanted := map[string]bool{}
	for _, e := range ends {
		wanted[e.Name] = true
	}
	pods := podsOf(o.Sketch, namespace, wanted)

	taken := map[string]bool{}
	for i, w := range inventory.ChooseSelectors(pods, inventory.SelectorOptions{Narrow: true}) {
		if !pods[i].Apart || taken[w.Selector.String()] {
			continue
		}
		taken[w.Selector.String()] = true

		name := cmp.Or(w.Name, "pods")
		all = append(all, selected{suggest.Pods{Cluster: o.Sketch.Cluster, Namespace: namespace, Selector: w.Selector}, name})
		switch {
		case w.Selector.IsOpen():
			o.note("a pod has no labels, so its selector also matches future pods of " + namespace)
		case w.DoubtKind == warnings.ChangingLabel:
			o.note(namespace + "/" + name + ": " + w.Doubt)
		}
	}
	return all, nil
}

// podsOf returns the pods of a namespace. Those that are wanted, by namespace/name, are set apart.
func podsOf(sketch simulate.Sketch, namespace string, wanted map[string]bool) (pods []inventory.LabelledPod) {
	owners := map[string]simulate.Workload{}
	for _, w := range sketch.Workloads {
		for _, pod := range w.Pods {
			owners[pod] = w
		}
	}

	for _, p := range sketch.Pods {
		if p.Namespace != namespace {
			continue
		}

		pod := inventory.LabelledPod{Name: p.Name, Labels: p.Labels, Apart: wanted[p.Key()]}
		if w, isOwned := owners[p.Key()]; isOwned {
			pod.Owner = w.Kind + "/" + w.Name
			pod.OwnerSelector = w.Selector
		}
		pods = append(pods, pod)
	}
	return pods
}

// peersOf names a party as the subjects' policies see it.
func (o *offer) peersOf(party simulate.Party, subjects []simulate.End) (peers suggest.Peers, err error) {
	for _, member := range party.Members {
		if name, isName := simulate.NameOf(member); isName {
			peers.Names = append(peers.Names, name)
		}
	}
	if peers.Names != nil {
		o.note("toFQDNs opens an address only after the pod has looked the name up through a DNS rule")
		return peers, nil
	}
	if party.Blocks != nil {
		return o.blocksOf(party.Blocks), nil
	}

	ends := o.Cluster.EndsOf(party)
	if ends[0].Pod {
		workloads, err := o.selectPods(ends)
		for _, w := range workloads {
			peers.Pods = append(peers.Pods, w.Pods)
		}
		return peers, err
	}

	for _, e := range ends {
		if e.Labels.HasWorld() {
			peers.Blocks = append(peers.Blocks, target.Region{Prefix: netip.PrefixFrom(e.Addr, e.Addr.BitLen())})
			continue
		}
		for _, subject := range subjects {
			peers.Entities = append(peers.Entities, entityOf(simulate.Seen(e, subject.Node)))
		}
	}
	slices.Sort(peers.Entities)
	peers.Entities = slices.Compact(peers.Entities)
	return peers, nil
}

// blocksOf names all outside addresses by their entity, which also matches the clients that a node forwards.
func (o *offer) blocksOf(blocks []target.Region) suggest.Peers {
	isPart := func(r target.Region) bool { return r.Prefix.Bits() > 0 || len(r.Except) > 0 }
	if len(blocks) == 2 && !slices.ContainsFunc(blocks, isPart) {
		return suggest.Peers{Entities: []string{labels.NameWorld}}
	}

	peers := suggest.Peers{Blocks: blocks}
	for _, name := range o.Cluster.Names() {
		ends, _ := o.Cluster.Ends(name)
		for _, e := range ends {
			holds := func(r target.Region) bool { return r.Holds(e.Addr) }
			peers.BlocksHoldPods = peers.BlocksHoldPods || slices.ContainsFunc(blocks, holds)
		}
	}
	return peers
}

// entityOf returns the narrowest entity of an end that is neither a pod nor outside.
func entityOf(e simulate.End) string {
	if e.Identity != identity.ReservedHost && e.Labels.HasReserved(labels.NameKubeAPIServer) {
		return labels.NameKubeAPIServer
	}
	return e.Identity.String()
}
