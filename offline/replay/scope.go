package replay

import (
	"slices"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/types"
)

// CoverageOfChange says what a record covers of the difference between two sets of policies.
// The record of one namespace suffices if only the policies of that namespace differ.
func CoverageOfChange(record *history.Record, old, now []*types.Policy) history.Summary {
	if record.Namespace == "" {
		return record.Summary("")
	}

	before, after := clauses.Of(old...), clauses.Of(now...)
	changed := slices.Concat(clauses.Without(before, after), clauses.Without(after, before))
	if slices.ContainsFunc(changed, func(c clauses.Clause) bool { return clauses.Namespace(c.Policy.Subject) != record.Namespace }) {
		return record.Summary("")
	}

	summary := record.Summary(record.Namespace)
	summary.Notes = append(slices.Clip(summary.Notes), "the record has only the connections of namespace "+record.Namespace)
	return summary
}
