package ctmap

import "github.com/weirnet/weir/pkg/maps/purgemap"

// routed is LEG_ROUTED.
const routed Leg = 3

// purged returns a function that tells whether a flow belongs to a former owner of one of its addresses.
func (c *Map) purged() (_ func(*Flow) bool, err error) {
	var pending purgemap.Pending
	if c.root.Path != "" {
		pending, err = purgemap.Read(c.root)
	}

	return func(f *Flow) bool {
		if len(pending) == 0 {
			return false
		}
		deniedOrRouted := f.EgressRevision|f.IngressRevision == 0 || f.Leg == routed
		return pending[f.Initiator.Addr()].Covers(f.Opened, f.EgressRevision, deniedOrRouted) ||
			pending[f.Responder.Addr()].Covers(f.Opened, f.IngressRevision, deniedOrRouted)
	}, err
}
