package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained/owndrops"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	egresskernel "github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/peers"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/service/announce"
	"github.com/weirnet/weir/pkg/sharing"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/util/settings"
)

// cleanUp undoes what agents with this configuration left on the node: the CNI
// configuration, links of pods, the proxy, routes, pins, kernel settings, state. It refuses
// while an agent runs. A dry run only says what it would remove.
func cleanUp(c *Config, dry, keepData bool, out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("cleanup reads the node's network settings, so it must run as root, also with --dry-run")
	}
	if err := c.checkVersions(); err != nil {
		return err
	}
	if err := c.usePrefixes(k8s.LastPodPrefixes(c.DataDir, newLogger(c, out))); err != nil {
		return err
	}
	var data []string
	if !keepData {
		data = c.durable()
	}
	if dry {
		return listCleanUp(c, data, out)
	}
	lock, err := c.lockState()
	if err != nil {
		return err
	}
	defer lock.Close()
	if _, err := os.Stat(c.BPFRoot); err == nil {
		pins, err := lockRoot(c.BPFRoot)
		if err != nil {
			return err
		}
		defer pins.Close()
	}
	dataLock, err := c.lockData()
	if err != nil {
		return err
	}
	defer dataLock.Close()
	if c.mayHaveConflist() { // first, so that the runtime starts no more pods with Weir
		if err := (api.Conflist{Dir: c.CNIConfDir}).Remove(); err != nil {
			return fmt.Errorf("cleaning up: %w", err)
		}
	}
	if err := c.leaveChain(out); err != nil {
		return fmt.Errorf("cleaning up: %w", err)
	}
	_, hidden := loader.DetachHiddenLinks(c.StateDir, bpf.Root{Path: c.BPFRoot})
	errs := []error{hidden, announce.WithdrawAll(), hostpolicy.Detach(c.BPFRoot), upkeep.RemovePodLinks(), c.proxyProcess().Remove(), upkeep.RemoveRoutes(route.Table(c.RouteTable))}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("cleaning up: %w", err) // the pins stay, because programs may still need them
	}
	errs = []error{os.RemoveAll(c.BPFRoot), egresskernel.Remove(context.Background(), c.StateDir), upkeep.New(nil, nil, c.node("").Upkeep()...).Undo(context.Background())}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("cleaning up: %w", err)
	}
	errs = append(errs, service.RemoveUDPRedirects(context.Background()))
	for _, path := range data {
		errs = append(errs, os.RemoveAll(path))
	}
	os.Remove(c.DataDir) // fails while something else is in it
	return errors.Join(append(errs, removeDir(c.StateDir), removeDir(c.RunDir))...)
}

// mayHaveConflist is false with cni-host-root: that is only for chained mode, and cni-conf-dir is then no path of this process.
func (c *Config) mayHaveConflist() bool { return c.CNIConfDir != "" && c.dropIn.hostRoot == "" }

// removeDir removes a directory. A mount point, as in a container, is only emptied.
func removeDir(dir string) error {
	err := os.RemoveAll(dir)
	if left, unread := os.ReadDir(dir); unread == nil && len(left) == 0 {
		return nil
	}
	return err
}

// downgradeBackupDir has the copy of the policies that "convert --to 1" of a release up to 0.7.0 has left.
const downgradeBackupDir = "policies.before-downgrade"

// durable lists the files that agents keep in the data directory. Other files there are
// not removed: the directory may have been given by mistake.
func (c *Config) durable() []string {
	names := append(lastgood.Folders(), endpoint.SettingsDir, k8s.Dir, sharing.UsedDir, downgradeBackupDir, encryption.Dir)
	var found []string
	for _, name := range []string{cache.FileName, settings.FileName, hostpolicy.FileName, "host-policy-boot.json", peers.FileName, ipam.HistoryFileName, history.FileName, owndrops.FileName} {
		files, _ := filepath.Glob(filepath.Join(c.DataDir, name+"*")) // also damaged ones that were set aside
		found = append(found, files...)
	}
	for _, name := range names {
		found = append(found, filepath.Join(c.DataDir, name))
	}
	return found
}

// listCleanUp says what cleanUp would remove.
func listCleanUp(c *Config, data []string, out io.Writer) error {
	ours, others, err := upkeep.PodLinks()
	if err != nil {
		return err
	}
	for _, h := range ours {
		fmt.Fprintf(out, "link %s (%d)%s\n", h.Name, h.Index, podOf(h))
	}
	for _, h := range others {
		fmt.Fprintf(out, "kept: link %s (%d), which has no mark and no program of Weir\n", h.Name, h.Index)
	}
	routes, err := route.Table(c.RouteTable).List()
	for _, r := range routes {
		fmt.Fprintf(out, "route to %s\n", r.Addr)
	}
	announced, failed := route.Blackholes()
	for _, r := range announced {
		fmt.Fprintln(out, r)
	}
	err = errors.Join(err, failed)
	kept, failed := upkeep.New(nil, nil, c.node("").Upkeep()...).List(context.Background())
	chain, unlisted := c.listChain()
	egress, unread := egresskernel.Installed(context.Background(), c.StateDir)
	for _, what := range slices.Concat(chain, egress, kept, c.proxyProcess().List()) {
		fmt.Fprintln(out, what)
	}
	if service.ServesOutside(c.BPFRoot) {
		fmt.Fprintln(out, "programs of node ports")
	}
	if hostpolicy.Attached(c.BPFRoot) {
		fmt.Fprintln(out, "programs of host policy")
	}
	err = errors.Join(err, failed, unlisted, unread)
	paths := append([]string{c.BPFRoot, c.StateDir, c.RunDir}, data...)
	if c.mayHaveConflist() {
		paths = append(paths, api.Conflist{Dir: c.CNIConfDir}.Path())
		disabled, failed := api.Conflist{Dir: c.CNIConfDir}.Disabled()
		for _, path := range disabled {
			fmt.Fprintln(out, "restored:", path)
		}
		err = errors.Join(err, failed)
	}
	for _, p := range paths {
		if _, err := os.Lstat(p); err == nil {
			fmt.Fprintln(out, p)
		}
	}
	return err
}

func podOf(h link.Host) string {
	if h.Mark.Pod == "" {
		return ""
	}
	return " of pod " + h.Mark.Namespace + "/" + h.Mark.Pod
}
