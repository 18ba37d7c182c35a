package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/checks"
)

func TestATerminalGetsTheVerdictOfTheClusterFirstAndACommandToCopy(t *testing.T) {
	report := checks.Report{
		Verdict:    checks.Fits,
		Kubernetes: "v1.34.3",
		Command:    "helm install weir install/chart -n kube-system --set chained.enabled=true",
	}

	var screen strings.Builder
	require.NoError(t, printSurvey(stream{&screen, 60}, report))
	assert.Equal(t, `Nothing that was seen prevents an audit.
  Kubernetes:     v1.34.3
  Platform:       none recognised
  Kernels:        unknown
  Runtimes:       unknown
  Plugins:        none recognised
  Policy engines: none recognised
hint: install with:
  helm install weir install/chart -n kube-system --set \
    chained.enabled=true
`, screen.String())
}

func TestAWarningOfTheStatusFitsATerminal(t *testing.T) {
	warning := gen.Component{
		Name:    "audit",
		State:   gen.StateWarning,
		Message: "endpoint 7 (shop/web) is in audit mode, so \x1b[2Jdenied packets pass",
		Breaks:  gen.BreaksEnforcement,
		Next:    "weir endpoint audit 7 off",
	}

	var screen strings.Builder
	(&app{out: &screen, width: 60}).printWarning(warning, recordedAt)
	assert.Equal(t, "audit: warning: endpoint 7 (shop/web) is in audit mode, so\n"+
		"  \uFFFD[2Jdenied packets pass\n"+
		"  breaks enforcement\n"+
		"hint: weir endpoint audit 7 off\n", screen.String())
}
