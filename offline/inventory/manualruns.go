package inventory

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
)

// WithManualRuns returns copies of the inventory and of a record in which a CronJob owns the pods of
// "kubectl create job --from". Such a Job may be deleted by now, so it is recognised by what the record keeps:
// its name contains that of the CronJob, and its pods have just the labels of the template.
func (inv *Inventory) WithManualRuns(cronJob history.Workload, record *history.Record) (*Inventory, *history.Record) {
	if inv == nil {
		return nil, record
	}

	at := name{cronJob.Namespace, "CronJob/" + cronJob.Name}
	isRun := inv.manualRunsOf(at)

	members := slices.Clone(inv.members[at.namespace])
	for i, m := range members {
		if isRun(m.Owner, m.Labels) {
			members[i].Owner = at.workload
		}
	}
	cluster := *inv
	cluster.members = maps.Clone(inv.members)
	cluster.members[at.namespace] = members

	attributed := func(e *history.End) *history.End {
		if e.IsRun() && e.Namespace() == at.namespace && isRun(e.Workload, recordedLabels(e)) {
			return asScheduledRun(e, at.workload)
		}
		return e
	}
	copied := *record
	copied.Set = history.Set{}
	for _, r := range record.Rows() {
		row := *r
		row.From, row.To = attributed(r.From), attributed(r.To)
		copied.Add(row)
	}
	return &cluster, &copied
}

// manualRunsOf returns a test whether the pods of an owner are those of a CronJob that was started by hand.
func (inv *Inventory) manualRunsOf(cronJob name) func(owner string, podLabels map[string]string) bool {
	template := lastingLabels(inv.owners[cronJob].labels)
	return func(owner string, podLabels map[string]string) bool {
		job, isJob := strings.CutPrefix(owner, "Job/")
		hasName := isJob && strings.Contains("-"+job+"-", "-"+path.Base(cronJob.workload)+"-")
		return hasName && len(template) > 0 && slices.Equal(lastingLabels(podLabels), template)
	}
}

// hasRunByHand reports whether a manual run of a CronJob has made one of some connections.
func (inv *Inventory) hasRunByHand(cronJob name, connections []*traffic.Connection) bool {
	isRun := inv.manualRunsOf(cronJob)
	return slices.ContainsFunc(connections, func(c *traffic.Connection) bool {
		return c.From.IsRun() && c.From.Namespace() == cronJob.namespace && isRun(c.From.Workload, recordedLabels(c.From))
	})
}

// asScheduledRun returns the end that an agent would have recorded.
func asScheduledRun(e *history.End, cronJob string) *history.End {
	run := &history.End{Workload: cronJob, Omitted: slices.Clone(e.Omitted)}
	for _, label := range e.Labels {
		if key, _ := splitLabel(label); history.IsJobKey(key) {
			run.Omitted = append(run.Omitted, key)
		} else {
			run.Labels = append(run.Labels, label)
		}
	}
	slices.Sort(run.Omitted)
	return run
}

func recordedLabels(e *history.End) map[string]string {
	podLabels := map[string]string{}
	for _, label := range e.Labels {
		key, value := splitLabel(label)
		podLabels[key] = value
	}
	return podLabels
}

func splitLabel(label string) (key, value string) {
	key, value, _ = strings.Cut(strings.TrimPrefix(label, "k8s:"), "=")
	return key, value
}
