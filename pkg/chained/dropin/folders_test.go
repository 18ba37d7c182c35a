package dropin

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/health"
)

const (
	usualSocket = "/run/containerd/containerd.sock"
	k3sSocket   = "/run/k3s/containerd/containerd.sock"
	k3sConf     = "/var/lib/rancher/k3s/agent/etc/cni/net.d"
	k3sBin      = "/var/lib/rancher/k3s/data/cni"
)

type fakeContainerd struct {
	cri.UnimplementedRuntimeServiceServer
	version, conf, bin string
	idle               bool
	more               string // members of its configuration, each after a comma
}

func (c fakeContainerd) ListPodSandbox(context.Context, *cri.ListPodSandboxRequest) (*cri.ListPodSandboxResponse, error) {
	if c.idle {
		return &cri.ListPodSandboxResponse{}, nil
	}
	return &cri.ListPodSandboxResponse{Items: []*cri.PodSandbox{{Id: "agent"}}}, nil
}

func (c fakeContainerd) Version(context.Context, *cri.VersionRequest) (*cri.VersionResponse, error) {
	return &cri.VersionResponse{RuntimeVersion: c.version}, nil
}

func (c fakeContainerd) Status(context.Context, *cri.StatusRequest) (*cri.StatusResponse, error) {
	return &cri.StatusResponse{Info: map[string]string{"cniconfig": fmt.Sprintf(`{"PluginConfDir": %q, "PluginDirs": [%q]%s}`, c.conf, c.bin, c.more)}}, nil
}

// host is a node's root folder, and an agent with the chart's defaults.
type host struct {
	*Installer
	t *testing.T
}

func newHost(t *testing.T) host {
	root, err := os.MkdirTemp("", "host") // short enough for sockets
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(root)) })
	h := host{New(Config{Dir: usualConfDir, BinDir: usualBinDir, HostRoot: root, Program: root + "/image/weir-cni", CopyByRuntime: true,
		Settings: chained.Settings{On: true, Mode: chained.Audit}}), t}
	h.write("/image/weir-cni", "program")
	h.write("/multicall", "")
	return h
}

func (h host) withParents(path string) string {
	require.NoError(h.t, os.MkdirAll(filepath.Dir(h.HostRoot+path), 0o755))
	return h.HostRoot + path
}

func (h host) write(path, text string) {
	require.NoError(h.t, os.WriteFile(h.withParents(path), []byte(text), 0o600))
}

// addNetwork links the plugins by absolute paths, as k3s does.
func (h host) addNetwork(conf, bin string) {
	h.write(conf+"/"+original, ptp)
	for _, name := range []string{"/ptp", "/portmap"} {
		require.NoError(h.t, os.Symlink("/multicall", h.withParents(bin+name)))
	}
}

func (h host) serve(socket string, runtime cri.RuntimeServiceServer) (stop func()) {
	l, err := net.Listen("unix", h.withParents(socket))
	require.NoError(h.t, err)
	s := grpc.NewServer()
	cri.RegisterRuntimeServiceServer(s, runtime)
	go func() { _ = s.Serve(l) }()
	h.t.Cleanup(s.Stop)
	return s.Stop
}

func (h host) join() []health.Warning {
	require.NoError(h.t, h.askRuntime(h.t.Context()))
	r, err := h.ensure(h.t.Context())
	require.NoError(h.t, err)
	return r.Warnings
}

func (h host) requireInstalled(want ...string) {
	h.t.Helper()
	have, err := h.Installed(h.t.Context())
	require.NoError(h.t, err)
	for i := range want {
		want[i] = h.HostRoot + want[i]
	}
	require.Equal(h.t, want, have)
}

func TestContainerdChoosesTheFoldersAndTheKindOfFile(t *testing.T) {
	const snap, dropIn = "/var/snap/microk8s", "net/" + dropInName
	for name, c := range map[string]struct{ socket, version, conf, bin, file string }{
		"k3s":      {k3sSocket, "v2.1.0-k3s1", k3sConf, k3sBin, dropIn},
		"RKE2":     {k3sSocket, "v2.0.5-k3s2", usualConfDir, usualBinDir, copyName},
		"MicroK8s": {snap + "/common/run/containerd.sock", "v1.6.36", snap + "/8000/args/cni-network", snap + "/8000/opt/cni/bin", copyName},
		"GKE":      {usualSocket, "2.10.1", usualConfDir, "/home/kubernetes/bin", dropIn},
		"unknown":  {usualSocket, "", usualConfDir, "/usr/lib/cni", copyName},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.addNetwork(c.conf, c.bin)
			if c.bin != usualBinDir {
				h.addNetwork(usualConfDir, usualBinDir) // stale
			}
			h.serve(c.socket, fakeContainerd{version: c.version, conf: c.conf, bin: c.bin})
			require.Empty(t, h.join())
			h.requireInstalled(c.conf+"/"+c.file, c.bin+"/weir-cni")
		})
	}
}

func TestAContainerdThatRunsNoPodsDoesNotCount(t *testing.T) {
	h := newHost(t)
	h.addNetwork(usualConfDir, usualBinDir)
	h.write("/run/k0s/containerd.sock", "")
	h.serve(k3sSocket, fakeContainerd{version: "2.1.0", conf: k3sConf, bin: k3sBin, idle: true})
	h.serve(usualSocket, cri.UnimplementedRuntimeServiceServer{})
	require.Empty(t, h.join())
	h.requireInstalled(usualConfDir+"/"+copyName, usualBinDir+"/weir-cni")
}

func TestWeirFollowsARestartOfContainerd(t *testing.T) {
	h := newHost(t)
	for _, bin := range []string{"/old", "/new"} {
		h.addNetwork(k3sConf, bin)
		stop := h.serve(k3sSocket, fakeContainerd{conf: k3sConf, bin: bin})
		require.Empty(t, h.join())
		stop()
		require.Empty(t, h.join())
		h.requireInstalled(k3sConf+"/"+copyName, bin+"/weir-cni")
	}
}

func TestAGivenFolderWinsButAWrongOneKeepsWeirOut(t *testing.T) {
	for _, c := range []struct{ conf, bin, advice string }{
		{usualConfDir + "/", usualBinDir, "cni.confDir) to " + k3sConf},
		{k3sConf, usualBinDir + "/", "cni.binDir) to " + k3sBin},
		{k3sConf, "/missing", "cni.binDir) to " + k3sBin},
	} {
		h := newHost(t)
		h.addNetwork(usualConfDir, usualBinDir)
		h.addNetwork(k3sConf, k3sBin)
		h.serve(k3sSocket, fakeContainerd{conf: k3sConf, bin: k3sBin})
		h.Dir, h.BinDir = c.conf, c.bin
		require.ErrorContains(t, h.Check(t.Context()), c.advice)
		require.Contains(t, h.join()[0].Next, c.advice)
		h.requireInstalled()
		require.NoDirExists(t, h.HostRoot+"/missing")
	}
}

func TestAuditKeepsItsCopyFromARuntimeThatRunsSeveralFiles(t *testing.T) {
	for _, c := range []struct {
		version string
		files   int
		joins   bool
	}{{"1.7.0", 1, true}, {"1.7.0", 2, false}, {"1.7.0", 0, false}, {"2.1.0", 2, true}} {
		h := newHost(t)
		h.addNetwork(usualConfDir, usualBinDir)
		h.join() // before the runtime's restart
		h.serve(usualSocket, fakeContainerd{version: c.version, conf: usualConfDir, bin: usualBinDir, more: fmt.Sprint(`, "PluginMaxConfNum": `, c.files)})

		warnings := h.join()
		require.Equal(t, c.joins, len(files(h.HostRoot+usualConfDir)) > 0, c)
		if c.joins {
			require.Empty(t, warnings, c)
			continue
		}
		require.Regexp(t, fmt.Sprint("max_conf_num = ", c.files, ".*Weir stays out"), warnings[0].Text)
		require.ErrorContains(t, h.Check(t.Context()), "set max_conf_num to 1")
	}
}

func TestWithAnotherRuntimeThePluginsOfTheNetworkMustLieBesideWeirs(t *testing.T) {
	h := newHost(t)
	h.addNetwork(usualConfDir, "/elsewhere")
	h.write(usualBinDir+"/ptp", "")
	require.Contains(t, h.join()[0].Text, "portmap is not in "+usualBinDir)
	h.requireInstalled()

	h.write(usualBinDir+"/portmap", "")
	h.addNetwork(k3sConf, k3sBin)
	h.Dir = k3sConf
	require.Empty(t, h.join())
	h.requireInstalled(k3sConf+"/"+copyName, k3sBin+"/weir-cni")
}

func TestADamagedProgramIsReplaced(t *testing.T) {
	h := newHost(t)
	h.addNetwork(usualConfDir, usualBinDir)
	h.join()
	path := h.HostRoot + usualBinDir + "/weir-cni"
	for _, damage := range []func(string) error{os.Remove, func(p string) error { return os.Truncate(p, 1) }, func(p string) error { return os.Chmod(p, 0o600) }} {
		require.NoError(t, damage(path))
		require.Empty(t, h.join())
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.EqualValues(t, len("program"), info.Size())
		require.NotZero(t, info.Mode()&0o100)
	}
}

func TestWithoutItsProgramWeirStaysOnlyForEnforcedPods(t *testing.T) {
	shop := chained.Settings{Mode: chained.Audit, Namespaces: []string{"shop"}}
	for name, c := range map[string]struct {
		settings      chained.Settings
		joined, stays bool
		breaks        health.Breaks
	}{
		"an audit leaves":                      {chained.Settings{Mode: chained.Audit}, true, false, health.BreaksNothing},
		"a closed namespace stays closed":      {shop, true, true, health.BreaksPods},
		"one namespace does not stop the rest": {shop, false, false, health.BreaksEnforcement},
		"no pod is audited":                    {chained.Settings{Mode: chained.Enforce}, false, true, health.BreaksPods},
	} {
		h := newHost(t)
		h.Settings = c.settings
		h.addNetwork(usualConfDir, usualBinDir)
		if c.joined {
			h.join()
		}
		require.NoError(t, os.Remove(h.Program))
		require.NoError(t, os.RemoveAll(h.HostRoot+usualBinDir+"/weir-cni"))
		require.Equal(t, c.breaks, h.join()[0].Breaks, name)
		require.Equal(t, c.stays, len(files(h.HostRoot+usualConfDir)) > 0, name)
		require.Equal(t, c.settings.EnforcesAny(), h.MissesEnforcedPods(), name)

		h.write("/image/weir-cni", "program")
		require.Empty(t, h.join(), name)
		require.False(t, h.MissesEnforcedPods(), name)
	}
}

func TestTheUninstallLeavesTheProgramToCRIO(t *testing.T) {
	h := newHost(t)
	h.addNetwork(usualConfDir, usualBinDir)
	h.write("/run/crio/crio.sock", "")
	h.join()
	require.NoError(t, h.Uninstall(t.Context()))
	h.requireInstalled()
	require.FileExists(t, h.HostRoot+usualBinDir+"/weir-cni")
}
