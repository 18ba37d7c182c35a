package webhook

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOddRequestsAreAnswered(t *testing.T) {
	for body, want := range map[string]string{
		``:   "not an AdmissionReview",
		`{}`: "not an AdmissionReview",
		strings.Repeat(" ", maxReview) + `{"request":{}}`:                     "not an AdmissionReview",
		`{"request":{"operation":"UPDATE"}}`:                                  `"allowed":false`,
		`{"request":{"object":{"apiVersion":"v1","kind":"List","items":[]}}}`: `"allowed":false`,
		`{"request":{"object":{"apiVersion":"networking.k8s.io/v1","kind":"NetworkPolicy",
		  "metadata":{"name":"a","ofANewerServer":1},"spec":{"podSelector":{}}}}}`: `"allowed":true`,
	} {
		answer := httptest.NewRecorder()
		Validator(func(bool) {})(answer, httptest.NewRequest(http.MethodPost, "/validate", strings.NewReader(body)))
		require.Contains(t, answer.Body.String(), want)
	}
}

func TestTheHostComesFromTheClientConfig(t *testing.T) {
	type m = map[string]any
	require.Equal(t, "weir.kube-system.svc", hostOf(m{"clientConfig": m{"service": m{"name": "weir", "namespace": "kube-system"}}}))
	require.Equal(t, "fd00::1", hostOf(m{"clientConfig": m{"url": "https://[fd00::1]:9443/validate"}}))
}
