package denials

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/util/spell"
)

type workload = history.Workload

// directory has the workloads of a record.
type directory struct {
	workloads        map[workload]bool
	record           *history.Record
	defaultNamespace string

	place, advice string // for the error about a workload that it lacks
}

func newDirectory(record *history.Record, defaultNamespace string) directory {
	d := directory{
		workloads:        map[workload]bool{},
		record:           record,
		defaultNamespace: defaultNamespace,
		place:            "the record",
		advice:           "weir flows history lists those that it has",
	}
	for _, r := range record.Rows() {
		d.workloads[r.Client()] = true
		d.workloads[r.Server()] = true
	}
	delete(d.workloads, workload{})
	return d
}

// addMembers adds the workloads of a cluster, which need not have run yet.
func (d *directory) addMembers(cluster *inventory.Inventory) {
	for _, namespace := range cluster.Namespaces() {
		for _, m := range cluster.Members(namespace) {
			d.workloads[m.Workload(namespace)] = true
		}
	}
	d.place = "the cluster"
	d.advice = "deploy it first, if need be with 0 replicas; one with hostNetwork counts as remote-node"
}

// find returns the workload that [NAMESPACE/][KIND/]NAME means.
func (d directory) find(text string) (workload, error) {
	asked := workload{Namespace: d.defaultNamespace}
	parts := strings.Split(text, "/")
	switch {
	case len(parts) > 3 || slices.Contains(parts, ""):
		return asked, fmt.Errorf("%q is no workload; give [NAMESPACE/][KIND/]NAME, as in shop/deploy/reviews", text)
	case len(parts) == 3:
		asked.Namespace, asked.Kind = parts[0], parts[1]
	case len(parts) == 2 && d.has(parts[0], parts[1]): // also if the namespace is called like a kind
		asked.Namespace = parts[0]
	case len(parts) == 2 && (target.WorkloadKind(parts[0]) != "" || parts[0] == "pod"):
		asked.Kind = parts[0]
	case len(parts) == 2:
		asked.Namespace = parts[0]
	}
	asked.Name = parts[len(parts)-1]

	var matching, similar []workload
	for w := range d.workloads {
		hasKind := asked.Kind == "" || strings.EqualFold(w.Kind, asked.Kind) || w.Kind == target.WorkloadKind(asked.Kind)
		if w.Namespace == asked.Namespace && w.Name == asked.Name && hasKind {
			matching = append(matching, w)
		} else if spell.Distance(w.Name, asked.Name) <= 2 || strings.HasPrefix(asked.Name, w.Name+"-") {
			similar = append(similar, w)
		}
	}

	switch {
	case len(matching) == 1:
		return matching[0], nil
	case len(matching) > 1:
		return asked, fmt.Errorf("%q has several meanings; give one of %s", text, listed(matching))
	case len(similar) > 0:
		return asked, fmt.Errorf("%s has no workload %q in the namespace %s; it has %s", d.place, text, asked.Namespace, listed(similar))
	}
	return asked, fmt.Errorf("%s has no workload %q in the namespace %s; %s", d.place, text, asked.Namespace, d.advice)
}

func (d directory) has(namespace, name string) bool {
	for w := range d.workloads {
		if w.Namespace == namespace && w.Name == name {
			return true
		}
	}
	return false
}

func listed(workloads []workload) string {
	var names []string
	for _, w := range workloads {
		names = append(names, spell.Printable(w.String()))
	}
	slices.Sort(names)
	return target.Some(names)
}

// withManualRuns counts the Jobs that were started by hand as their CronJob, if the request names that.
func (q Request) withManualRuns() Request {
	known := q.recordedWorkloads()
	known.addMembers(q.Cluster)

	for _, text := range append([]string{q.For}, q.From...) {
		if w, err := known.find(text); err == nil && w.Kind == "CronJob" {
			q.Cluster, q.Record = q.Cluster.WithManualRuns(w, q.Record)
		}
	}
	return q
}

// callers are the clients that the user has named.
type callers struct {
	workloads map[workload]bool
	entities  []string
	blocks    []netip.Prefix
}

func (d directory) findCallers(texts []string) (callers, error) {
	c := callers{workloads: map[workload]bool{}}
	for _, text := range texts {
		if text == labels.NameWorld || slices.Contains(history.NodeEntities, text) {
			c.entities = append(c.entities, text)
		} else if addr, err := netip.ParseAddr(text); err == nil {
			c.blocks = append(c.blocks, netip.PrefixFrom(addr, addr.BitLen()))
		} else if block, err := netip.ParsePrefix(text); err == nil {
			c.blocks = append(c.blocks, block)
		} else if w, isKey := d.findKey(text); isKey {
			c.workloads[w] = true
		} else if w, err := d.find(text); err == nil {
			c.workloads[w] = true
		} else {
			return c, err
		}
	}
	return c, nil
}

// findKey returns the client that was not allowed, and has this CallerKey.
func (d directory) findKey(text string) (workload, bool) {
	if !history.IsKey(text) {
		return workload{}, false
	}
	for _, r := range d.record.Rows() {
		if r.Outcome != history.Allowed && r.From.Namespace() != "" && d.record.Means(text, r.CallerKey()) {
			return r.Client(), true
		}
	}
	return workload{}, false
}

// isNamedCaller takes another node for the world at the port of a public Service, because kube-proxy gives outside clients its address.
func (p *planner) isNamedCaller(r *history.Row) bool {
	if p.callers.include(r) {
		return true
	}

	mayBeWorld := slices.Contains(p.callers.entities, labels.NameWorld) && r.From.Is(labels.NameRemoteNode)
	return mayBeWorld && p.Cluster.IsPublic(r.To, r.Port) && !p.Cluster.IsOnlyHostPort(r.To, r.Port)
}

func (c callers) include(r *history.Row) bool {
	return c.workloads[r.Client()] || c.includeAsWorld(r) ||
		slices.ContainsFunc(c.entities, func(entity string) bool { return r.From.Is(entity) }) ||
		(r.From.Prefix.IsSingleIP() && slices.ContainsFunc(c.blocks, func(b netip.Prefix) bool { return b.Contains(r.From.Prefix.Addr()) }))
}

func (c callers) includeAsWorld(r *history.Row) bool {
	return slices.Contains(c.entities, labels.NameWorld) && (r.From.Prefix.IsValid() || r.From.Forwarded)
}

// Summary returns a warning that counts denied connections and names the command that allows them; none if there are none.
// source is what that command needs to read the same record, such as --live.
func Summary(denied []*traffic.Connection, source string) warnings.List {
	distinct := map[string]bool{}
	var callers, names []string
	for _, c := range denied {
		distinct[c.String()] = true
		caller := c.Caller()
		name := caller
		if w := c.Client(); w != (workload{}) {
			name = w.ShortName()
		} else if caller == history.UnknownPod { // it would look like a value for the flag
			caller, name = "an unknown pod", "an unknown pod"
		}
		callers, names = append(callers, caller), append(names, name)
	}
	if len(distinct) == 0 {
		return nil
	}

	problem := "this leaves out " + spell.Count(len(distinct), "denied connection") + ", from"
	cause := warnings.Cause{
		Title:    "calls that are denied today are not counted, from",
		Problem:  problem,
		Subjects: sortedOnce(names),
		Advice:   AdviceToAllow(source),
	}
	text := fmt.Sprintf("%s %s; %s", problem, target.Some(sortedOnce(callers)), cause.Advice)
	return warnings.List{{Kind: warnings.LeftOut, Text: text, Parts: &cause}}
}

// AdviceToAllow names the command that allows denied connections. source is that of Summary.
func AdviceToAllow(source string) string {
	return "to allow those of one workload, run: " + strings.TrimSpace("weir policy suggest "+source) + " --denied --for WORKLOAD"
}

// name returns a workload for a message. It keeps the kind where the flags would need it.
func (p *planner) name(w workload) string {
	if found, err := p.known.find(w.ShortName()); p.ShortNames && err == nil && found == w {
		return w.ShortName()
	}
	return w.String()
}

// callerName is name for the client of a call, which need not be a workload.
func (p *planner) callerName(d denial) string {
	if w := d.Client(); w != (workload{}) {
		return p.name(w)
	}
	return d.Caller()
}
