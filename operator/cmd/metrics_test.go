package cmd

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/operator/webhook"
	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

func TestTheManualListsExactlyTheServedMetrics(t *testing.T) {
	m := newMetrics(&webhook.Certificates{})
	m.reviews.WithLabelValues("x")
	m.requests.WithLabelValues("x", "x")
	m.deleted.WithLabelValues("x")
	m.failures.WithLabelValues("x")
	scrape := httptest.NewRecorder()
	m.ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	page, err := os.ReadFile("../../docs/operator.md")
	require.NoError(t, err)

	namesWithLabels := func(pattern, text string) (all []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllString(strings.ReplaceAll(text, `="x"`, ""), -1) {
			all = append(all, strings.Join(regexp.MustCompile(`\w+`).FindAllString(match, -1), " "))
		}
		require.NotEmpty(t, all)
		return all
	}
	require.ElementsMatch(t, namesWithLabels("(?m)^\\| `weir_\\w+` \\|[^|]*", string(page)), namesWithLabels(`(?m)^weir_\S+`, scrape.Body.String()))
}
