package install

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestTheEmergencySwitchNeedsNoOperator(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	out, err := s.Kubectl("", "create", "-f", "../operator/crds/ciliumclusterwidenetworkpolicies.yaml")
	require.NoError(t, err, out)
	s.Apply(mustRender(t, "operator: {webhookFailurePolicy: Fail}"))

	text, err := os.ReadFile("allow-all.yaml")
	require.NoError(t, err)
	other := strings.Replace(string(text), "name: weir-allow-all", "generateName: other-", 1)
	require.Eventually(t, func() bool {
		out, _ := s.Kubectl(other, "create", "--dry-run=server", "-f", "-")
		return strings.Contains(out, "failed calling webhook")
	}, time.Minute, 100*time.Millisecond)

	s.Apply(string(text))
}
