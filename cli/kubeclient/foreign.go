package kubeclient

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/kinds"
)

// egressFirewall is the only policy of a known plugin whose name does not say so.
const egressFirewall = "EgressFirewall"

// foreignKinds returns the network policies that the server has besides the known kinds. Weir reads no version of them.
// Those of a known plugin count as policies. The others may concern something else than pods, such as a cloud's network.
func (s catalog) foreignKinds(known []kinds.Kind) (foreign []kinds.Kind) {
	for _, k := range s.kinds {
		isPolicy := strings.HasSuffix(k.Name, "NetworkPolicy") || k.Name == egressFirewall
		isOfCalico := strings.HasSuffix(k.Group, calico.Group) // its further kinds are staged, and decide nothing
		if !isPolicy || isOfCalico || slices.ContainsFunc(known, sameResource(k)) {
			continue
		}

		k.Versions = nil
		k.Stored = k8s.IsGroupOfOtherPlugin(k.Group) || k.Name == egressFirewall
		foreign = append(foreign, k)
	}
	return foreign
}

// unreadForeignGroups returns the groups that may hide such kinds.
func (s catalog) unreadForeignGroups(known []kinds.Kind) []Unread {
	return s.unreadGroups(func(group string, cause error) bool {
		isKnown := slices.ContainsFunc(known, func(k kinds.Kind) bool { return k.Group == group }) // its kinds are unread themselves
		return !isKnown && !isStale(cause)
	})
}
