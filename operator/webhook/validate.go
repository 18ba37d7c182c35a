package webhook

import (
	"encoding/json"
	"net/http"
	"reflect"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/spell"
)

// maxReview is the most bytes of a review, which holds two versions of an object.
const maxReview = 2 * k8s.MaxBytes

const maxWarnings = 20

// Validator answers an AdmissionReview of admission.k8s.io/v1. Any other body gets the status 400.
// It calls judged with each verdict.
func Validator(judged func(allowed bool)) http.HandlerFunc { return handler(judge, judged) }

// Adviser is a Validator that admits every object, with warnings in place of a refusal.
func Adviser(judged func(allowed bool)) http.HandlerFunc { return handler(advise, judged) }

func handler(decide func(*admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse, judged func(allowed bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxReview)).Decode(&review); err != nil || review.Request == nil {
			http.Error(w, "the body is not an AdmissionReview with a request", http.StatusBadRequest)
			return
		}
		review.Request, review.Response = nil, decide(review.Request)
		judged(review.Response.Allowed)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review) // fails only if the caller has gone
	}
}

func judge(r *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	warnings, refusal := check(r)
	answer := &admissionv1.AdmissionResponse{UID: r.UID, Allowed: refusal == nil, Warnings: warnings}
	if refusal != nil {
		answer.Result = &metav1.Status{Code: http.StatusBadRequest, Message: refusal.Error()}
	}
	return answer
}

func advise(r *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	warnings, refusal := check(r)
	if refusal != nil {
		warnings = append([]string{"Weir only audits, and would refuse this object if it enforced:"}, asWarnings(refusal)...)
		warnings = warnings[:min(len(warnings), maxWarnings)]
	}
	return &admissionv1.AdmissionResponse{UID: r.UID, Allowed: true, Warnings: warnings}
}

// check returns the warnings with which a request is admitted, or the reason to refuse it.
func check(r *admissionv1.AdmissionRequest) (warnings []string, refusal error) {
	if r.Operation == admissionv1.Delete {
		return nil, nil
	}

	err := k8s.Check(r.Object.Raw)
	switch {
	case err == nil:
		return traps(r.Object.Raw), nil
	case hasNoEffect(r.Object.Raw) && (r.Operation == admissionv1.Create || hasNoEffect(r.OldObject.Raw)):
		// Cilium admits it too. After a version with rules, it would silently open the pods.
		return asWarnings(err), nil
	case r.Operation == admissionv1.Update && sameRules(r.Object.Raw, r.OldObject.Raw) && k8s.Check(r.OldObject.Raw) != nil:
		// A refusal would keep a finalizer from being removed.
		return asWarnings(err), nil
	}
	return nil, err
}

// asWarnings returns one warning for each of the joined errors. A warning may have no control character.
func asWarnings(err error) (warnings []string) {
	for _, e := range k8s.Errors(err) {
		warnings = append(warnings, spell.Printable(e.Error()))
	}
	return warnings
}

func hasNoEffect(object []byte) bool {
	form, _ := k8s.FailClosed(object, "")
	return form != nil && form.Empty()
}

// traps returns warnings about the misleading forms of a valid policy.
func traps(object []byte) (out []string) {
	d, err := k8s.FromJSON(object, "")
	if err != nil {
		return nil
	}
	o, err := d.Policy()
	if err != nil { // a CIDR group
		return nil
	}
	for _, r := range o.Remarks() {
		if r.Fix != "" && len(out) < maxWarnings {
			out = append(out, r.Path+": "+r.Meaning+"; "+r.Fix)
		}
	}
	return out
}

// sameRules reports whether two objects differ only in metadata and status.
func sameRules(a, b []byte) bool {
	var objects [2]map[string]any
	for i, text := range [][]byte{a, b} {
		if json.Unmarshal(text, &objects[i]) != nil {
			return false
		}
		delete(objects[i], "metadata")
		delete(objects[i], "status")
	}
	return reflect.DeepEqual(objects[0], objects[1])
}
