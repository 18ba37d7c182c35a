package why

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/target"
)

// withNames gives an outside address the identity of its DNS names, as the data plane does.
func (x Explainer) withNames(e target.End) target.End {
	if !e.Labels.HasWorld() {
		return e
	}
	id, named := x.Names.Lookup(e.Addr)
	if !named {
		return e
	}
	e.Identity, e.Labels = id, x.labelsOf(id)
	view, _ := x.learned() // the verdict is right without the names
	for _, r := range view.Records {
		if r.Addr == e.Addr && len(e.Names) < maxNames {
			e.Names = append(e.Names, r.Name.Name)
		}
	}
	return e
}

// maxNames is the most names of one address in an explanation.
const maxNames = 5

// addrsOf returns the addresses that the proxy has learned for a name.
func (x Explainer) addrsOf(name string) (out []netip.Addr, err error) {
	view, err := x.learned()
	for _, r := range view.Records {
		if r.Name.Name == types.CanonicalName(name) {
			out = append(out, r.Addr)
		}
	}
	return out, err
}
