package webhook

import (
	"context"
	"encoding/json"
	"net/http"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
)

// Tainter answers the AdmissionReview of a new Node. It replaces the Node's taints if taintsOf returns any.
// It refuses no Node: a failure becomes a warning for the Node's creator.
func Tainter(taintsOf func(ctx context.Context, node []byte) ([]corev1.Taint, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		decide := func(request *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
			answer := &admissionv1.AdmissionResponse{UID: request.UID, Allowed: true}
			switch taints, err := taintsOf(r.Context(), request.Object.Raw); {
			case err != nil:
				answer.Warnings = []string{"Weir cannot hold pods back from this node yet: " + err.Error()}
			case len(taints) > 0:
				answer.PatchType = new(admissionv1.PatchTypeJSONPatch)
				answer.Patch, _ = json.Marshal([]map[string]any{{"op": "add", "path": "/spec/taints", "value": taints}}) // taints can be encoded
			}
			return answer
		}
		handler(decide, func(bool) {})(w, r)
	}
}
