package upkeep

import (
	"errors"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
)

// PodLinks returns the links of pods, and separately other links that only have such
// names. A link belongs to a pod if it has Weir's mark in its alias, or, for links of
// older versions without a mark, if it runs Weir's programs.
func PodLinks() (ours, others []link.Host, err error) {
	all, err := link.List()
	if err != nil {
		return nil, nil, err
	}
	for _, h := range all {
		runs := attach.Attached{}
		if !h.Marked {
			if runs, err = attach.Query(h.Index); err != nil {
				return nil, nil, err
			}
		}
		if h.Marked || runs.From != 0 || runs.To != 0 {
			ours = append(ours, h)
		} else {
			others = append(others, h)
		}
	}
	return ours, others, nil
}

// RemovePodLinks deletes all existing links of pods.
func RemovePodLinks() error {
	hosts, _, err := PodLinks()
	if err != nil {
		return err
	}
	var errs []error
	for _, h := range hosts {
		errs = append(errs, link.Delete(h.Name)) // the programs on the link judge the pod's packets until the link is deleted
	}
	return errors.Join(errs...)
}

// RemoveRoutes deletes Weir's routes from a table.
func RemoveRoutes(t route.Table) error {
	routes, err := t.List()
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range routes {
		errs = append(errs, t.Remove(r.Addr))
	}
	return errors.Join(errs...)
}
