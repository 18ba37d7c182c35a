package box

import (
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// WithStoresAndTunnel runs a test whose clusters then have the tunnel and etcd. With WEIR_SOAK=1 it
// runs the test with an API server too. WEIR_TEST_STORE chooses one store in both forms.
func WithStoresAndTunnel(t *testing.T, test func(*testing.T)) {
	testutils.Needs(t, apiserver.Needs()...)
	t.Setenv("WEIR_TEST_FLAGS", os.Getenv("WEIR_TEST_FLAGS")+" --routing=vxlan")
	stores := []string{"etcd"}
	if chosen := os.Getenv("WEIR_TEST_STORE"); chosen != "" {
		stores[0] = chosen
	} else if testmode.Long() {
		stores = append(stores, "kube")
	}
	for _, store := range stores {
		t.Setenv("WEIR_TEST_STORE", store)
		t.Run(store, test)
	}
}

var built sync.Once

// WithFaultPoints builds agent, proxy and plugin with the points of pkg/util/fault, and returns their directory.
func WithFaultPoints(t testing.TB) string {
	built.Do(func() {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", // "make race" sets GORACE
			`build() { go build ${GORACE:+-race} -tags faults -o build/faults/$1 $2; }
			build weir-agent ./daemon; build weir-proxy ./proxy; GORACE= CGO_ENABLED=0 build weir-cni ./plugins/weir-cni`)
		cmd.Dir = Tree(t, ".")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("building with fault points: %v\n%s", err, out)
		}
	})
	return Tree(t, "build/faults")
}
