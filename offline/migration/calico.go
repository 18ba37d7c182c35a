package migration

import (
	"github.com/weirnet/weir/pkg/policy/calico"
)

// checkCalico reports Calico's policies. Its other objects do nothing without them.
func (c *checker) checkCalico(o object) {
	if o.Kind != calico.KindPolicy && o.Kind != calico.KindGlobalPolicy {
		return
	}

	name := o.CalicoResource().String()
	c.add(Unsupported, name, "Weir does not enforce Calico's policies, network sets and tiers; rewrite them, and compare both versions with weir policy diff")
}
