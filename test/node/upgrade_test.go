package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirnet/weir/test/box"
)

// leftOnNode lists what of an agent a node still has: links, routes, pins, files.
func leftOnNode(t *testing.T, b *box.Box) (left []string) {
	t.Helper()
	_, links := run(t, b, nodeCommand(t, "ip", "-o", "link", "show", "type", "veth"))
	_, filters := run(t, b, nodeCommand(t, "sh", "-c", "ip -4 route show table all type unicast; ip -6 route show table all type unicast | grep -v 'dev lo'"))
	for _, line := range strings.Split(links+filters, "\n") {
		if strings.TrimSpace(line) != "" {
			left = append(left, line)
		}
	}
	for _, dir := range []string{b.Record.BPFRoot, filepath.Join(b.Dir(), "run"), filepath.Join(b.Dir(), "data"), filepath.Join(b.Dir(), "cni")} {
		err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
			if err == nil && path != dir {
				left = append(left, path)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return left
}
