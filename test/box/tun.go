package box

import (
	"errors"
	"io"
	"os"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
)

// JoinByTun gives two namespaces a device without Ethernet headers, like that of a VPN. It lasts until the test ends.
func JoinByTun(t testing.TB, name string, a, b lab.Netns) {
	t.Helper()
	var files [2]*os.File
	for i, ns := range []lab.Netns{a, b} {
		tun := &netlink.Tuntap{Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true}
		tun.Name = name
		must(t, ns.Do(func() error { return netlink.LinkAdd(tun) }))
		files[i] = tun.Fds[0]
		Sh(t, ns, "ip link set %s up txqueuelen 20000", name)
	}

	var copying sync.WaitGroup
	for i := range files {
		// The wrappers keep Copy to one write for each read. It ends when the files are closed.
		copying.Go(func() { _, _ = io.Copy(struct{ io.Writer }{files[i]}, struct{ io.Reader }{files[1-i]}) })
	}
	t.Cleanup(func() {
		must(t, errors.Join(files[0].Close(), files[1].Close()))
		copying.Wait()
	})
}
