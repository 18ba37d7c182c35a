package sizing

import (
	"fmt"
	"io/fs"
	"strings"
)

// CheckFormer refuses a start beside the tables of a former agent that already fill the limit.
// They do not count if they are charged to another cgroup.
func (a Agent) CheckFormer(connections uint32) error {
	held := min(a.Kernel, a.FullBytes(connections))
	if a.Limit != 0 && connections != 0 && held+smallestHeap > a.Limit {
		return fmt.Errorf("the maps of the former agent take %d MiB of the memory limit of %d MiB; "+
			"raise the limit, or start the agent in a new pod or cgroup", held/mib, a.Limit/mib)
	}
	return nil
}

// AnonymousBytes is the memory of this process that the kernel cannot reclaim; 0 if that is not known.
func AnonymousBytes(root fs.FS) uint64 {
	text, _ := fs.ReadFile(root, "proc/self/status")
	return numberAfter("RssAnon:", string(text)) << 10
}

func numberAfter(key, text string) (n uint64) {
	_, rest, _ := strings.Cut(text, key)
	_, _ = fmt.Sscan(rest, &n)
	return n
}
