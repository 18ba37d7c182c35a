package cmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheKernelAgreesOnEveryBackendAndRegion(t *testing.T) {
	env := testutils.Kernel(t)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(targetsFolder)))
	write(t, filepath.Join(dir, "many_test.yaml"), `apiVersion: weir.net/v1
kind: PolicyTest
metadata: {name: many}
expect:
  - {from: web, to: [svc:api:80, ing:front, svc:pay:443], verdict: allow}
  - {from: world, to: svc:api, verdict: deny}
  - {from: world, to: web, port: 443, family: IPv4, verdict: allow}
`)
	code, out, errOut := runWeir(t, "policy", "test", "--kernel", "--bpffs", env.BPFRoot, dir)
	require.Equal(t, exitOK, code, out+errOut)
	require.Contains(t, out, "5 expectations passed")
}
