package gate

import (
	"regexp"
	"slices"

	"github.com/weirnet/weir/offline/lint"
)

// Added returns the items of now that old lacks. Each old item accounts for one new item with the same
// key. The keys are tried in turn, so the most exact comes first.
func Added[T any](old, now []T, keys ...func(T) string) []T {
	for _, key := range keys {
		old, now = subtract(old, now, key), subtract(now, old, key)
	}
	return now
}

func subtract[T any](from, others []T, key func(T) string) []T {
	count := map[string]int{}
	for _, item := range others {
		count[key(item)]++
	}
	return slices.DeleteFunc(slices.Clone(from), func(item T) bool {
		k := key(item)
		count[k]--
		return count[k] >= 0
	})
}

var position = regexp.MustCompile(`\S+\.(ya?ml|json|tpl)\b(:\d+)*|\[\d+\]|line \d+`)

// WithoutPositions removes the files, lines and indexes of a message, which harmless edits change.
func WithoutPositions(text string) string { return position.ReplaceAllString(text, "") }

var policyName = regexp.MustCompile(`(NetworkPolicy (?:[\w-]+/)?)[\w.-]+`)

// withoutNames removes the names of the policies in a message, and keeps their namespaces.
func withoutNames(text string) string { return policyName.ReplaceAllString(text, "$1") }

// AddedFindings knows an old finding again if its object has moved or was renamed, or if its
// reason names other pods.
func AddedFindings(old, now []lint.Finding) []lint.Finding {
	kind := func(f lint.Finding) string { return f.Code.ID + string(f.Severity()) }
	return Added(old, now,
		func(f lint.Finding) string { return kind(f) + f.Resource.ID() + f.Field + WithoutPositions(f.Reason) },
		func(f lint.Finding) string { return f.Code.ID + withoutNames(WithoutPositions(f.Reason)) },
		func(f lint.Finding) string {
			if f.Code == lint.OpenToWorld { // another reason is another opening
				return f.Reason
			}
			return kind(f) + f.Resource.ID() + f.Field
		})
}
