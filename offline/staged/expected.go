package staged

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
)

// release returns the cluster as it is once the files are applied.
func (q Check) release() *inventory.Inventory { return cmp.Or(q.Release, q.Cluster) }

// deniedCalls returns the calls that are expected but not recorded, and that no backend would accept.
func (q Check) deniedCalls(recorded []*traffic.Connection) ([]inventory.Call, error) {
	calls := slices.DeleteFunc(q.release().ExpectedCalls(recorded), func(c inventory.Call) bool {
		serverNamespace, _, _ := strings.Cut(c.Destination(), "/")
		return !q.covers(c.Client.Namespace) && !q.covers(serverNamespace)
	})
	if len(calls) == 0 {
		return nil, nil
	}
	return deniedAmong(inventory.Unrecorded(calls, recorded), q.release(), q.withEngine(q.Staged))
}

// DeniedWithoutRecord returns the expected calls that some policies deny, for a cluster that is known only by its files.
// No traffic shows the controller of a route there. So that is the public workload which the policies admit to other backends.
func DeniedWithoutRecord(cluster *inventory.Inventory, policies simulate.Sketch) ([]inventory.Call, error) {
	examples := cluster.NewExamples(policies.Cluster)
	strangerOf := map[*traffic.Connection]*traffic.Connection{}
	var visits, all []*traffic.Connection
	for _, call := range cluster.Entrances() {
		strangers := examples.Of(call.FromStranger())
		for i, c := range examples.Of(call) {
			strangerOf[c] = strangers[i]
			visits = append(visits, c)
		}
		all = append(all, strangers...)
	}

	passes := map[*traffic.Connection]bool{}
	_, err := replay.Judge(append(all, visits...), policies, func(c *traffic.Connection, v replay.Verdict) {
		passes[c] = v.Unjudged == nil && v.Verdict == types.Allow
	})
	if err != nil {
		return nil, err
	}

	// A backend that admits everybody, or its own namespace, tells nothing about its controller.
	visits = slices.DeleteFunc(visits, func(c *traffic.Connection) bool {
		return !passes[c] || passes[strangerOf[c]] || c.From.Namespace() == c.To.Namespace()
	})
	return deniedAmong(cluster.ExpectedCalls(visits), cluster, policies)
}

// deniedAmong returns the calls that lack a rule. A deny rule dismisses a call, because somebody has decided against it.
func deniedAmong(calls []inventory.Call, cluster *inventory.Inventory, policies simulate.Sketch) (denied []inventory.Call, err error) {
	calls = slices.DeleteFunc(calls, func(c inventory.Call) bool { return c.IsWeak && c.Host == "" })

	examples := cluster.NewExamples(policies.Cluster)
	isSettled := make([]bool, len(calls))
	callOf := map[*traffic.Connection]int{}
	var judged []*traffic.Connection
	for i, call := range calls {
		for _, c := range examples.Of(call) {
			if c.From == nil {
				isSettled[i] = isSettled[i] || isSettledForSomebody(c, policies.Policies)
				continue
			}
			callOf[c] = i
			judged = append(judged, c)
		}
	}
	_, err = replay.Judge(judged, policies, func(c *traffic.Connection, v replay.Verdict) {
		if v.Unjudged != nil || v.Verdict == types.Allow || IsDismissed(v) {
			isSettled[callOf[c]] = true
		}
	})

	for i, call := range calls {
		if !isSettled[i] {
			denied = append(denied, call)
		}
	}
	return denied, err
}

// IsDismissed reports whether a deny rule decides at one end of a connection.
func IsDismissed(v replay.Verdict) bool {
	return explain.IsDenyRule(v.Egress) || explain.IsDenyRule(v.Ingress)
}

// isSettledForSomebody reports whether the server of a connection admits any client, or has a deny rule that names the port.
// It takes a named port for the port of the connection.
func isSettledForSomebody(c *traffic.Connection, policies []*types.Policy) bool {
	server, _ := labels.ParseArray(c.To.Labels...) // they were made from labels
	settles := func(clause clauses.Clause) bool {
		if clause.Rule == nil || clause.Direction != types.Ingress {
			return false
		}
		hasPort := clause.HasPort(types.Port{Proto: c.Protocol, Port: c.Port}) || clause.Port.Name != ""
		return hasPort && (clause.Allows() || clause.Port != nil)
	}

	isIsolated := false
	for _, p := range policies {
		if !p.Selects(server) {
			continue
		}
		if slices.ContainsFunc(clauses.Of(p), settles) {
			return true
		}
		isIsolated = isIsolated || p.Isolates(types.Ingress)
	}
	return !isIsolated
}

// WarningOf describes an expected call that would be denied.
func WarningOf(call inventory.Call) warnings.Warning {
	kind := warnings.ConfiguredCall
	if call.Host != "" {
		kind = warnings.PossibleCall
	} else if call.Controller != nil || !call.HasClient() {
		kind = warnings.ClosedBackend
	}
	return warnings.Warning{Kind: kind, Subject: call.String(), Short: call.From(call.Client.ShortName())}
}
