package why

import (
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// maxOpen is the number of namespaces and workloads that the status names.
const maxOpen = 10

// OpenPods finds the pods of this node that all other pods may call, for the status, the metrics and the map.
type OpenPods struct {
	Rows     func() []*endpoint.Row
	Policies func() (revision uint64, all []*policytypes.Policy)
	Tables   *tables.Tables
	Mode     policytypes.Mode // of the node
	Chained  chained.Settings
}

// Has reports whether the policies leave a pod open, whether it is audited or enforced.
func (o OpenPods) Has(row *endpoint.Row) bool {
	_, policies := o.Policies()
	_, isOpen := o.exposureOf(row, policies)
	return isOpen
}

// List returns an exposure for each open pod. There is none until a suggested namespace is enforced, because only then
// does the user expect all namespaces to be closed.
func (o OpenPods) List() (all []pernamespace.Exposure) {
	_, policies := o.Policies()
	if !slices.ContainsFunc(policies, o.isEnforcedSuggestion) {
		return nil
	}

	for _, row := range o.Rows() {
		if e, isOpen := o.exposureOf(row, policies); isOpen && row.State.Alive() {
			all = append(all, e)
		}
	}
	return all
}

func (o OpenPods) isEnforcedSuggestion(p *policytypes.Policy) bool {
	isOfGroup := p.Resource.Namespace == ""
	isEnforced := !o.Chained.On || o.Chained.Enforces(p.Resource.Namespace) || (isOfGroup && o.Chained.EnforcesAny())
	return isEnforced && pernamespace.IsPolicy(p)
}

func (o OpenPods) exposureOf(row *endpoint.Row, policies []*policytypes.Policy) (pernamespace.Exposure, bool) {
	txn := o.Tables.DB.ReadTxn()
	namespaces := pernamespace.Namespaces{}
	if n, _, found := o.Tables.Namespace(txn, row.Pod.Namespace); found {
		namespaces[n.Name] = n.Labels
	}

	owner := ""
	if pod, _, found := o.Tables.Pod(txn, row.Pod.Namespace, row.Pod.Name); found {
		owner = pod.Workload
	}

	mode := o.Mode
	if own, isOwn := row.SettingsInForce().Enforcement.Own(); isOwn {
		mode = own
	}
	workload := history.NewWorkload(row.Pod.Namespace, owner, row.Pod.Name)
	return namespaces.ExposureOf(workload.Name, row.Labels, row.Addrs(), policies, mode)
}

// OpenNotes returns the line of the status for the exposures that the user has not chosen, if there are any.
func OpenNotes(all []pernamespace.Exposure) []gen.Component {
	var names []string
	for _, e := range all {
		if !e.OnPurpose {
			names = append(names, e.String())
		}
	}
	if names == nil {
		return nil
	}

	slices.Sort(names)
	return []gen.Component{{
		Name:    "open",
		State:   gen.StateOk,
		Message: "all pods may call " + spell.FirstFew(slices.Compact(names), maxOpen),
		Next:    "to close or accept that, see https://weirnet.github.io/weir/chained/#find-what-is-open",
	}}
}
