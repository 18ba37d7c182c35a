//go:build machines

package inside

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/types"
)

// checkStatus allows no warning, but for the two gaps that Linux 6.1 must report.
func (s *shop) checkStatus(t *testing.T) {
	var want []string
	if isLinux61(t) {
		want = []string{"old-kernel", "old-kernel"}
	}
	for _, agent := range s.agents() {
		eventually(t, func() error {
			status, err := agent.Status(t.Context())
			warnings := slices.DeleteFunc(status.Components, func(c gen.Component) bool { return c.State == gen.StateOk })
			if !slices.EqualFunc(warnings, want, func(c gen.Component, name string) bool { return c.Name == name }) {
				return errors.Join(err, fmt.Errorf("want the warnings %v, got %+v", want, warnings))
			}
			return err
		})
	}
	s.waitForStatusCommand(t, 0, "")
}

func (s *shop) waitForStatusCommand(t *testing.T, code int, text string) {
	eventually(t, func() error {
		status := exec.CommandContext(t.Context(), "weir", "--socket", s.n1.Socket(), "status")
		out, err := status.CombinedOutput()
		if status.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
			return errors.Join(err, fmt.Errorf("weir status must end with %d and print %q:\n%s", code, text, out))
		}
		return nil
	})
}

const hostPolicy = `apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: cluster-only}
spec:
  nodeSelector: {}
  ingress: [{fromEntities: [cluster]}]
`

func (s *shop) checkHostPolicy(t *testing.T) {
	agent, addresses := s.agents()[0], []string{"198.19.0.1:7000", "[fd00:198:19::1]:7000"}
	serveEcho(t, s.n1.Node(), echoPort)
	checkEcho(t, s.end(t, "customer"), addresses...)
	_, err := agent.PutPolicy(t.Context(), "host.yaml", []byte(hostPolicy))
	require.NoError(t, err)
	if isLinux61(t) {
		s.waitForStatusCommand(t, 1, "not enforced, because the kernel")
	} else {
		for _, address := range addresses {
			eventually(t, func() error { return s.expectDenial(t, "customer", types.ProtoTCP, address) })
		}
		checkEcho(t, s.end(t, "n2"), addresses...)
	}
	_, err = agent.DeletePolicy(t.Context(), "CiliumClusterwideNetworkPolicy", "", "cluster-only")
	require.NoError(t, err)
}
