package sizing

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// ReadMachine reads /proc and /sys below root. A figure that cannot be read stays 0.
func ReadMachine(root fs.FS) (m Machine) {
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...))
		return strings.TrimSpace(string(text))
	}

	m.CPUs = strings.Count(read("proc/stat"), "\ncpu")
	m.Memory = numberAfter("MemTotal:", read("proc/meminfo")) << 10

	for line := range strings.SplitSeq(read("proc/self/cgroup"), "\n") {
		_, line, _ = strings.Cut(line, ":")
		controllers, group, _ := strings.Cut(line, ":")

		file := "memory.max"
		usage := "memory.stat"
		kernel := "\nkernel "
		if slices.Contains(strings.Split(controllers, ","), "memory") { // cgroup v1
			file = "memory.limit_in_bytes"
			usage = "memory.kmem.usage_in_bytes"
			kernel = ""
		}

		// The limits of all parents hold too. A container may see its own group as the root.
		for dir, last := path.Join("/", group), ""; dir != last; dir, last = path.Dir(dir), dir {
			limit, err := strconv.ParseUint(read("sys/fs/cgroup", controllers, dir, file), 10, 64)
			if err == nil && limit < m.Memory && (m.Limit == 0 || limit < m.Limit) {
				m.Limit = limit
				m.Kernel = numberAfter(kernel, read("sys/fs/cgroup", controllers, dir, usage))
			}
		}
	}
	return m
}
