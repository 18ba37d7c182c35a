package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestAFullPoolFailsTheStatusAndTakesBackAddressesWithoutALink(t *testing.T) {
	const addresses = 5 // of a /29
	files := map[string]string{}
	for i := range addresses + 1 {
		files[fmt.Sprint(i, ".yaml")] = box.PodYAML("x", fmt.Sprint("small-", i), "", "")
	}
	b := box.Start(t, box.Options{BPFRoot: testutils.Kernel(t).BPFRoot, IPv4: "10.79.0.0/29", IPv6: "none", Files: files})

	var last *lab.AttachedPod
	for i := range addresses {
		last = prepare(t, b, "small", i)
		attach(t, b, last)
	}
	b.Eventually("the status names the pool", func() bool {
		code, out := weirStatus(t, b)
		return code == 1 && strings.Contains(out, "10.79.0.0/29 has no free address")
	})

	b.Remove(fmt.Sprint(addresses-1, ".yaml")) // a live Pod object would keep its address
	b.Settle()
	box.Sh(t, last.Netns, "ip link del eth0")
	require.NoError(t, b.Attach(t.Context(), prepare(t, b, "small", addresses)))
}
