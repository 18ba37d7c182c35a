package k8s

import (
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// BeginsRollout reports whether the operator has accepted a generation of a policy, and has not yet said where it is enforced.
//
// The operator waits for the nodes to reach such a version. Agents report no other in their WeirNodes, because
// each change of the condition Enforced would then cost one more write for every node.
func BeginsRollout(generation int64, conditions []metav1.Condition) bool {
	isValid := false
	for _, c := range conditions {
		switch {
		case c.ObservedGeneration != generation:
		case c.Type == "Enforced":
			return false
		case c.Type == "Valid":
			isValid = c.Status == metav1.ConditionTrue
		}
	}
	return isValid
}

// beginsRollout is BeginsRollout for the top-level fields of a policy. If it cannot read them, the version is reported.
func beginsRollout(object map[string]json.RawMessage) bool {
	if object["status"] == nil {
		return false
	}

	var meta struct {
		Generation int64 `json:"generation"`
	}
	var status struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	if utiljson.Unmarshal(object["metadata"], &meta) != nil || utiljson.Unmarshal(object["status"], &status) != nil {
		return true
	}
	return BeginsRollout(meta.Generation, status.Conditions)
}
