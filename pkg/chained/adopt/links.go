package adopt

import (
	"errors"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
)

// veths returns the veths that Weir has not made. Its own have no ARP, even if name and mark are lost.
func veths() ([]link.Host, error) {
	all, err := link.Veths()
	return slices.DeleteFunc(all, looksLikeWeirs), err
}

func looksLikeWeirs(h link.Host) bool { return h.Marked || h.Named() || h.NoARP }

// ForeignLinks returns the links of another plugin that have Weir's programs. It needs no agent. With an
// error, the list is incomplete.
func ForeignLinks() ([]link.Host, error) {
	all, err := veths()
	all = slices.DeleteFunc(all, func(h link.Host) bool {
		has, failed := attach.HasPodProgram(h.Index)
		err = errors.Join(err, failed)
		return !has
	})
	return all, err
}

// ForeignMTU returns the least MTU of the other plugin's links in bytes, or that of Ethernet if none is found.
func ForeignMTU() int {
	all, _ := veths() // none after an error
	if len(all) == 0 {
		return 1500
	}
	return slices.MinFunc(all, func(a, b link.Host) int { return a.MTU - b.MTU }).MTU
}
