package ops

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// The scripts get setuid programs here. TestThePackage and TestTheImageDrivesPodsUnderRunc check
// the real files.
func TestG25PackageAndImageHaveNoSetuidFile(t *testing.T) {
	testutils.Needs(t, testutils.Tool("dpkg-deb"), testutils.Tool("busybox"))
	dir := t.TempDir()
	inTree(t, `mkdir -p "$0"/{bin,manual/man}; touch "$0/manual/man/weir.1"
		for p in "$0"/bin/weir{,-agent,-proxy,-cni}; do printf '#!/bin/sh\n' >"$p"; chmod 6777 "$p"; done
		VERSION=1 install/package.sh "$0/weir.deb" "$0/bin" "$0/manual"
		install/image.sh weir:test "$0/image.tar" "$0"/bin/*
		cd "$0"; dpkg-deb --contents weir.deb >listing
		tar -xOf image.tar "$(tar -xOf image.tar manifest.json | sed 's/.*"Layers": \["\([^"]*\).*/\1/')" | tar -tv >>listing`, dir)
	listing, err := os.ReadFile(filepath.Join(dir, "listing"))
	require.NoError(t, err)
	require.Equal(t, 2, strings.Count(string(listing), "bin/weir-agent\n"))
	require.NotRegexp(t, `(?m)^(\S*[sS]|-.{7}w)`, string(listing))
}

// A runtime starts the plugin as root, with an environment that others may have chosen.
func TestG25ThePluginTakesNoPathFromItsEnvironment(t *testing.T) {
	testutils.Kernel(t)
	run, trap := t.TempDir(), t.TempDir()
	del := exec.CommandContext(t.Context(), box.Binary(t, "weir-cni"))
	del.Dir, del.Env = trap, []string{"CNI_COMMAND=DEL", "CNI_CONTAINERID=c", "CNI_IFNAME=eth0"}
	for _, name := range []string{"WEIR_SOCKET_PATH", "WEIR_RUN_DIR", "WEIR_CONFIG", "HOME", "TMPDIR", "PATH", "CNI_PATH"} {
		del.Env = append(del.Env, name+"="+trap)
	}
	del.Stdin = strings.NewReader(`{"cniVersion": "1.0.0", "name": "weir", "type": "weir-cni", "runDir": "` + run + `"}`)
	out, err := del.CombinedOutput()
	require.NoError(t, err, "%s", out)
	queued, err := filepath.Glob(filepath.Join(run, "deleteQueue", "*.json"))
	require.NoError(t, err)
	require.Len(t, queued, 1, "no agent runs, so the deletion is queued")
	strays, err := os.ReadDir(trap)
	require.NoError(t, err)
	require.Empty(t, strays)
}
