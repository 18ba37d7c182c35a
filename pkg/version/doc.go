// Package version holds the one version number of all binaries.
//
// # What
//
// The release and, where the Go toolchain recorded it, the revision of the source.
//
// # Neighbours
//
// Printed by every binary and sent with every API call.
//
// # Rules
//
// One number for all binaries of a release.
//
// # Try it
//
//	bin/weir version
package version

import (
	"runtime/debug"
	"strings"
)

// Release is the semantic version of this tree.
const Release = "0.9.0-dev"

// MinKernel is the oldest Linux on which the agent has all its features.
const MinKernel = "6.6"

// OldestKernel returns the oldest Linux on which the agent runs without backports.
func OldestKernel() string { return "6.1" }

// stamp is set by the linker to the VERSION of make.
var stamp string

// number returns the stamped version, or the one that "go install" fetched, or Release.
func number() string {
	if stamp != "" {
		return stamp
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Path == "github.com/weirnet/weir" && info.Main.Sum != "" {
		return strings.TrimPrefix(info.Main.Version, "v")
	}
	return Release
}

// String returns the release with the source revision behind a plus sign,
// where the toolchain recorded one.
func String() string {
	if commit := recorded("vcs.revision"); len(commit) >= 12 {
		return number() + "+" + commit[:12]
	}
	return number()
}

// Long returns the text of --version: the release, the commit with its date, and OldestKernel.
func Long() string {
	commit := recorded("vcs.revision")
	if recorded("vcs.modified") == "true" {
		commit += " with changes"
	}
	return number() + "\ncommit " + commit + "\ndate   " + recorded("vcs.time") + "\nkernel " + OldestKernel() + " or later on nodes"
}

// recorded returns a fact about the build, or "unknown".
func recorded(key string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == key {
				return s.Value
			}
		}
	}
	return "unknown"
}
