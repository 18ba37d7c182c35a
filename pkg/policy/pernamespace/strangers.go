package pernamespace

import (
	"cmp"
	"fmt"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// OwnPods is the narrowest result of Strangers.
const OwnPods = "all pods of the namespace"

// maxPorts is the number of ports that Allows names.
const maxPorts = 4

// Strangers names the peers that a rule for the pods of a namespace allows without asking who they are, or returns "".
func Strangers(r types.Rule, namespace, cluster string) (peers string) {
	if r.Verdict != types.Allow || (r.Ports != nil && len(r.Ports) == 0) {
		return ""
	}
	if r.Peers == nil {
		return "everybody"
	}

	podOf := func(namespace string) labels.LabelArray {
		return labels.PodLabels(labels.Pod{Namespace: namespace, Cluster: cluster})
	}
	world := labels.NewLabelArray(labels.Reserved(labels.NameWorldIPv4))
	for _, p := range r.Peers {
		switch {
		case p.Entity != "":
			return "everybody"
		case p.CIDR != nil && p.CIDR.Prefix.Bits() == 0, p.Labels != nil && p.Labels.Matches(world):
			peers = "the world"
		case p.Labels != nil && p.Labels.Matches(podOf("another "+namespace)):
			peers = cmp.Or(peers, "all pods")
		case p.Labels != nil && p.Labels.Matches(podOf(namespace)):
			peers = cmp.Or(peers, OwnPods)
		}
	}
	return peers
}

// Allows says what a rule does for its Strangers, such as "allows everybody on 80/TCP at the ingress".
func Allows(r types.Rule, strangers string) string {
	var ports []string
	for _, port := range r.Ports {
		ports = append(ports, port.String())
	}
	if ports != nil {
		strangers += " on " + spell.FirstFew(ports, maxPorts)
	}
	return fmt.Sprintf("allows %s at the %s", strangers, r.Direction)
}
