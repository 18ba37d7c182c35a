package sizing

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func agent(cpus int, gib, limitMiB uint64) Agent {
	return Agent{Machine: Machine{cpus, gib << 30, limitMiB * mib, 0}, IPv4: true, Backends: 131072, EventBytes: mib}
}

func TestTheAutomaticSizeFollowsCPUsMemoryAndLimit(t *testing.T) {
	for a, want := range map[Agent]uint32{
		agent(1, 1, 0): 65536, agent(2, 3, 0): 65536, agent(2, 7, 0): 131072, agent(8, 31, 0): 262144, agent(64, 7, 0): 131072, agent(256, 1000, 0): 262144,
		agent(64, 256, 1024): 262144, agent(64, 256, 512): 131072, agent(64, 256, 256): 65536, agent(2, 8, 128): 16384, {}: 65536,
	} {
		require.Equal(t, want, a.Connections(), "%+v", a.Machine)
		require.NoError(t, a.Check(want))
	}
}

func TestASizeIsRefusedOnlyIfAnIdleAgentCannotFit(t *testing.T) {
	a := agent(64, 256, 256)
	require.NoError(t, a.Check(262144))
	require.False(t, a.FitsWhenFull(262144))
	require.ErrorContains(t, a.Check(1<<20), "conntrack-entries 1048576")
	require.NoError(t, agent(64, 256, 0).Check(1<<24))
}

func TestFormerTablesCountOnlyInTheirOwnCgroup(t *testing.T) {
	a := agent(2, 8, 160)
	require.NoError(t, a.CheckFormer(131072))
	a.Kernel = machineWith("proc/self/cgroup", "0::/", "sys/fs/cgroup/memory.max", "1", "sys/fs/cgroup/memory.stat", "anon 1\nkernel 137363456\nkernel_stack 1").Kernel
	require.ErrorContains(t, a.CheckFormer(131072), "take 131 MiB")
	require.NoError(t, a.CheckFormer(0))
}

func machineWith(files ...string) Machine {
	root := fstest.MapFS{"proc/stat": {Data: []byte("cpu  1\ncpu0 1\ncpu1 1\nintr 0\n")}, "proc/meminfo": {Data: []byte("MemTotal:    1024 kB\nMemFree: 1 kB\n")}}
	for i := 0; i < len(files); i += 2 {
		root[files[i]] = &fstest.MapFile{Data: []byte(files[i+1] + "\n")}
	}
	return ReadMachine(root)
}

func TestTheLimitIsTheLowestOfTheCgroupAndItsParents(t *testing.T) {
	const own, mount = "proc/self/cgroup", "sys/fs/cgroup/"
	for want, files := range map[uint64][]string{
		0:   {own, "4:memory:/a\n0::/", mount + "memory/a/memory.limit_in_bytes", "9223372036854771712"},
		100: {own, "0::/pods/pod/agent", mount + "pods/memory.max", "900", mount + "pods/pod/memory.max", "100", mount + "pods/pod/agent/memory.max", "max"},
		200: {own, "0::/", mount + "memory.max", "200"},
		300: {own, "5:cpu:/b\n4:memory:/pods/agent", mount + "memory/memory.limit_in_bytes", "300"},
	} {
		require.Equal(t, Machine{2, mib, want, 0}, machineWith(files...))
	}
}

func FuzzCgroupFiles(f *testing.F) {
	f.Add("0::/../a", "4096")
	f.Fuzz(func(t *testing.T, groups, limit string) {
		m := machineWith("proc/self/cgroup", groups, "sys/fs/cgroup/memory.max", limit)
		require.Less(t, m.Limit, m.Memory)
	})
}
