package cmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// lockData locks the data directory itself, so no file is left in it. The proxy, which
// outlives the agent, does not inherit the lock.
func (c *Config) lockData() (*atomicfile.Lock, error) {
	return atomicfile.LockDir(c.DataDir, "data directory "+c.DataDir, "--data-dir")
}

// checkVersions refuses the files of a newer release. An agent that went on without one
// could drop a policy or give a number a second meaning, whereas the kernel goes on
// enforcing if no agent starts.
//
// The files of the proxy and the queue of deletions are not listed: their writers are
// upgraded apart from the agent.
func (c *Config) checkVersions() error {
	var newer []error
	for _, format := range []struct {
		dir, pattern string
		version      int // the newest that this release reads
	}{
		{c.DataDir, "address-history.json", 1},
		{c.DataDir, "api-server/pod-prefixes.json", 1},
		{c.DataDir, "api-server/routing.json", 1},
		{c.DataDir, "api-server/store.json", 1},
		{c.DataDir, "changed-settings.json", 1},
		{c.DataDir, "encryption/peers.json", 1},
		{c.DataDir, "encryption/private-keys.json", 1},
		{c.DataDir, "host-policy-boot.json", 1},
		{c.DataDir, "host-policy.json", 1},
		{c.DataDir, "identities.json", 1},
		{c.DataDir, "mesh-peers.json", 1},
		{c.DataDir, "own-drops.json", 1},
		{c.DataDir, "policies.copy/index.json", 1},
		{c.DataDir, "settings/endpoints.json", 1},
		{c.DataDir, "sources/index.journal", 1},
		{c.DataDir, "sources/index.json", 1},
		{c.StateDir, "endpoints/*/endpoint.json", 1},
		{c.StateDir, "identities.json", 1},
		{c.StateDir, "l7sets.json", 1},
		{c.StateDir, "leases.json", 1},
		{c.StateDir, "local_allocator_state.json", 1},
		{c.StateDir, "lost-events.json", 1},
		{c.StateDir, "mesh-paths.json", 1},
		{c.StateDir, "outside/health-checks.json", 1},
		{c.StateDir, "published-pods.json", 1},
		{c.StateDir, "remote-pods.json", 1},
		{c.StateDir, "rules.json", 1},
		{c.StateDir, "servers.json", 1},
		{c.StateDir, "shapes/*/record.json", 1},
		{c.StateDir, "*/shapes/*/record.json", 1},
		{c.StateDir, "sources.json", 1},
		{c.StateDir, "sysctls.json", 1},
	} {
		names, _ := fs.Glob(os.DirFS(format.dir), format.pattern) // fails for a bad pattern only
		for _, name := range names {
			path := filepath.Join(format.dir, name)
			if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
				continue // reading a pipe would block
			}
			text, _ := os.ReadFile(path) // the file's module reports damage
			newer = append(newer, atomicfile.CheckVersion(path, text, format.version))
		}
	}

	if err := errors.Join(newer...); err != nil {
		return fmt.Errorf("%w\nNothing was changed, and pods keep their programs and policies. "+
			"Use the newer weir-agent, or run its command convert first; see upgrade.md in the manual", err)
	}
	return nil
}
