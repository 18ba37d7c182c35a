//go:build kube

package kube

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// Pods that are older than the encryption run through all steps of docs/encryption.md, and none of their traffic may fail.
func TestEncryptionOnARunningCluster(t *testing.T) {
	require.Contains(t, os.Getenv("VALUES"), "encryption=off", "node.sh needs it to provide WireGuard; run make test-encryption")
	d := startDay(t, true, "")
	d.rate = 500
	d.startWorkloads()
	defer d.check([]check{
		{"no allowed connection breaks", flows("http|session|dns|udp|keep-alive|tls")},
		{"idle connections still work", (*day).checkIdle},
		{"no warning remains", (*day).checkWarnings},
	})
	follow := func(heading string) {
		out := d.must(`PATH=$PWD/bin:$PATH; ` + d.commands("docs/encryption.md", heading))
		t.Logf("%s:\n%s", heading, out)
	}
	follow("Switch on")
	require.NoError(t, poll(patience, d.checkEncryption))
	require.Contains(t, d.must(`netns=$(kubectl exec deployment/client1 -- stat -Lc %i /proc/self/ns/net) # the ip of BusyBox prints no MTU
		nsenter --net --target $(lsns --noheadings --output PID $netns | head -1) ip route`), "mtu 1390")
	follow("Rotate the keys")
	follow("Switch off")
}

func (d *day) rotateKeys() {
	out, err := d.onLaptop("weir encryption rotate --live --wait=2m")
	require.NoError(d.t, err, out)
	require.Contains(d.t, out, "has ended")
}

func (d *day) checkEncryption() error {
	out, err := d.onLaptop("weir encryption status --live")
	if err == nil && len(regexp.MustCompile(`(?m)^node\d +wireguard +\d+ +1 of 1 `).FindAllString(out, -1)) != len(d.nodes) {
		return fmt.Errorf("it printed:\n%s", out)
	}
	return err
}
