package k8s

import (
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/workload"
)

// everyAddress is what a refused group stands for in a deny.
var everyAddress = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

// closedGroup returns the closed form of a refused CiliumCIDRGroup. It has the valid CIDRs, unless
// an unknown field may limit them.
func closedGroup(whole fields) *ClosedForm {
	metadata, _ := whole["metadata"].(fields)
	group := &workload.CIDRGroup{Name: fmt.Sprint(metadata["name"]), Labels: map[string]string{}, Refused: true}
	groupLabels, _ := metadata["labels"].(fields)
	for key, value := range groupLabels {
		group.Labels[key] = fmt.Sprint(value)
	}

	spec, _ := whole["spec"].(fields)
	members, _ := spec["externalCIDRs"].([]any)
	if len(omit(spec, "externalCIDRs"))+len(omit(whole, "apiVersion", "kind", "metadata", "status", "spec")) > 0 {
		members = nil
	}

	t := newTranslator(&Object{}, Options{})
	t.object.Kind = api.KindCIDRGroup
	for _, member := range members {
		text, _ := member.(string)
		if p, ok := t.prefix(text, "", true); ok {
			group.Blocks = append(group.Blocks, p)
		}
	}
	return &ClosedForm{Group: group}
}
