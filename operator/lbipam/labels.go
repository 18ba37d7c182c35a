package lbipam

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

const (
	recordVersion = "Version1" // the reason of the condition, whose message is KEY=VALUE,KEY=VALUE
	maxRecord     = 32768      // the limit of a condition's message
)

// poolsOf returns the pools that select a Service, also disabled ones.
func poolsOf(cluster lbconfig.Cluster, s *lbconfig.Service) (out []*lbconfig.Pool) {
	set := s.SelectorLabels()
	for _, pool := range lbconfig.Each[*lbconfig.Pool](cluster) {
		if pool.ServiceSelector.Matches(set) {
			out = append(out, pool)
		}
	}
	return out
}

// isRelabelled reports whether the recorded labels of a Service would choose other pools than its present
// ones. Both are judged by the present pools, so the edit of a pool is no relabelling, and neither is a
// new label that no pool asks for. Without a record, as after an upgrade, nothing is known to have changed.
func isRelabelled(cluster lbconfig.Cluster, s *lbconfig.Service, pools []*lbconfig.Pool) bool {
	record := meta.FindStatusCondition(s.Status.Conditions, lbconfig.ConditionLabels)
	if record == nil || record.Reason != recordVersion || record.Message == labels.Set(s.Labels).String() {
		return false
	}

	var err error
	former := *s
	former.Labels, err = labels.ConvertSelectorToLabelsMap(record.Message)
	return err == nil && !slices.Equal(poolsOf(cluster, &former), pools)
}

// recordLabels keeps the former record while a relabelled Service waits for its move.
func (c *claim) recordLabels() {
	text := labels.Set(c.Labels).String()
	if c.relabelled && slices.ContainsFunc(c.Addrs, c.isLeaving) {
		c.Record = *meta.FindStatusCondition(c.Status.Conditions, lbconfig.ConditionLabels)
	} else if len(c.Addrs) > 0 && len(text) <= maxRecord {
		c.Record = metav1.Condition{Type: lbconfig.ConditionLabels, Status: metav1.ConditionTrue, Reason: recordVersion, Message: text}
	}
}
