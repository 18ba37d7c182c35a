package workspace

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source"
)

const (
	webPod = "---\n{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}}\n"
	closed = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed}, spec: {podSelector: {}}}\n"
	wrong  = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: wrong}, spec: {podSelectors: {}}}\n"
)

// inFolder makes a new folder with the files the current one.
func inFolder(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func openPair(t *testing.T, options Options) *Pair {
	t.Helper()
	sides, err := OpenPair(t.Context(), "base", "head", options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sides.Close()) })
	return sides
}

func TestAGivenFlagWinsOverTheSettingsEvenWithItsDefault(t *testing.T) {
	inFolder(t, map[string]string{"app/all.yaml": webPod, "app/.weir.yaml": "namespace: shop"})

	for want, flag := range map[string]Flag[string]{
		"shop":    {Value: "default"},
		"default": {Value: "default", Given: true},
	} {
		side, err := Open(Options{Namespace: flag}, "app")
		require.NoError(t, err)
		f, err := side.ReadComplete()
		require.NoError(t, err)
		require.Equal(t, want, f.Sketch.Pods[0].Namespace)
	}
}

func TestEachSideHasItsOwnRootsButBothExcludeTheSame(t *testing.T) {
	inFolder(t, map[string]string{
		"base/.weir.yaml":   "{root: [old], exclude: [a.yaml]}",
		"base/old/all.yaml": webPod,
		"head/.weir.yaml":   "{root: [new], exclude: [b.yaml]}",
		"head/new/all.yaml": webPod,
	})

	sides := openPair(t, Options{})
	base, head := sides.Base.RepoOptions(), sides.Head.RepoOptions()
	require.Equal(t, []string{"old"}, base.Roots)
	require.Equal(t, []string{"new"}, head.Roots)
	require.Equal(t, []string{"b.yaml"}, base.Exclude)
	require.Equal(t, []string{"b.yaml"}, head.Exclude)
	require.NotEmpty(t, sides.SettingsEdits)
}

func TestADerivedPairLeavesTheOriginalAsItWas(t *testing.T) {
	inFolder(t, map[string]string{"base/all.yaml": webPod + closed + wrong, "head/all.yaml": webPod})
	var warnings []source.Problem
	sides := openPair(t, Options{Warn: func(more ...source.Problem) { warnings = append(warnings, more...) }})

	policiesIn := func(side *Side) int {
		snap, _, err := side.Load()
		require.NoError(t, err)
		return len(snap.Policies)
	}
	require.Zero(t, policiesIn(sides.Base), "a wrong object takes its plain file with it")
	require.Equal(t, 1, policiesIn(sides.AlwaysRendered().Base))
	require.Zero(t, policiesIn(sides.Base))

	sides.Quiet().Head.Warn(source.Problem{Text: "dropped"})
	sides.Head.Warn(source.Problem{Text: "kept"})
	require.Equal(t, []source.Problem{{Text: "kept"}}, warnings)
}

func TestTheHeadOfAChangeCanBeReadWithoutItsBase(t *testing.T) {
	inFolder(t, map[string]string{"head/all.yaml": webPod})

	_, err := OpenPair(t.Context(), "missing", "head", Options{})
	require.ErrorContains(t, err, "missing")

	sides, err := OpenChange(t.Context(), "missing", "head", Options{})
	require.NoError(t, err)
	_, err = sides.Head.ReadComplete()
	require.NoError(t, err)
	_, err = sides.Base.ReadComplete()
	require.ErrorContains(t, err, "missing")
	require.NoError(t, sides.Close())
}

func TestTheStandardInputServesSeveralSides(t *testing.T) {
	options := Options{Streams: &Streams{Stdin: strings.NewReader(webPod)}}

	for range 2 {
		side, err := Open(options, "-")
		require.NoError(t, err)
		f, err := side.ReadComplete()
		require.NoError(t, err)
		require.Len(t, f.Sketch.Pods, 1)
	}
}
