package kubeclient

import (
	"bytes"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/source/kinds"
)

// calicoKinds lists both API groups, because a cluster may serve either. The reader counts each object once.
func calicoKinds() (all []kinds.Kind) {
	for _, api := range [][2]string{{calico.Group, "v3"}, {calico.StoredGroup, "v1"}} {
		for _, name := range calico.Kinds() {
			resource := strings.Replace(strings.ToLower(name), "policy", "policie", 1) + "s"
			all = append(all, kinds.Kind{Name: name, Group: api[0], Resource: resource, Versions: []string{api[1]}, Stored: true})
		}
	}
	return all
}

// withoutIdleCalico leaves out the network sets and tiers that could not be read, if no policy can use them.
func withoutIdleCalico(text []byte, unread []Unread) []Unread {
	for _, version := range []string{calico.APIVersion, calico.StoredAPIVersion} {
		for _, kind := range []string{calico.KindPolicy, calico.KindGlobalPolicy} {
			if bytes.Contains(text, []byte("apiVersion: "+version+"\nkind: "+kind+"\n")) {
				return unread
			}
		}
	}
	return slices.DeleteFunc(unread, func(u Unread) bool {
		return strings.HasSuffix(u.Resource, calico.Group) && !strings.HasSuffix(u.Kind, "Policy")
	})
}
