package cmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/sysdump"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/version"
)

// Time limits for collecting one part, and for the parts of all endpoints.
const (
	partTimeout      = 30 * time.Second
	endpointsTimeout = 3 * time.Minute
)

func (a *app) sysdump() *cobra.Command {
	var file, root string
	var redact bool
	var nodes []string
	var live liveCluster
	c := &cobra.Command{Use: "sysdump", Short: "collect the state of this node or of a cluster in one archive, for a bug report", Args: noCommand,
		Long: "The archive is a ZIP file with the status, settings, tables, BPF maps, logs and versions. " +
			"It takes at most 20 MB for each node.\n\n" +
			"Run the command as root, or the maps are missing. It also works while the agent is down; " +
			"the archive then says which parts are missing.",
		Example: "  weir sysdump --redact\n  weir sysdump --live --node worker-1   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			var data []byte
			wanted, err := live.wanted()
			switch {
			case err != nil:
			case wanted:
				data, err = a.dumpCluster(c.Context(), &live, nodes, redact)
			case len(nodes) > 0:
				err = usageError{"--node chooses among the nodes of a cluster; add --live"}
			default:
				d := dump{sysdump.New(redact), a}
				d.collect(c.Context(), root)
				data, err = d.Close()
			}
			if err = errors.Join(err, c.Context().Err()); err != nil {
				return err
			}
			if file == "-" {
				_, err = a.out.Write(data)
			} else if err = atomicfile.Write(file, data, 0o600); err == nil {
				fmt.Fprintf(a.out, "wrote %s (%d kB); read it with: weir sysdump show %[1]s\n", file, len(data)/1000)
			}
			return err
		}}
	c.Flags().StringVarP(&file, "file", "f", "weir-sysdump.zip", "the archive to write; - is the standard output")
	c.Flags().BoolVar(&redact, "redact", false, "replace names, labels, addresses and free text by aliases; numbers, states and times stay")
	c.Flags().StringVar(&root, "bpf-root", "/sys/fs/bpf/weir", "the directory of the maps, if the agent does not answer")
	c.Flags().StringSliceVar(&nodes, "node", nil, "with --live, collect only the nodes with these `NAMES`")
	c.AddCommand(a.sysdumpShow())
	return live.agentFlags(c)
}

// dump collects the parts of an archive.
type dump struct {
	*sysdump.Archive
	app *app
}

// collect adds the most useful parts first, because later ones may be cut.
func (d dump) collect(ctx context.Context, root string) {
	agent := d.app.agent()
	status, down := agent.Status(ctx)
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease") // only Linux has it
	d.Add("versions.txt", fmt.Appendf(nil, "weir   %s\nagent  %s\nsystem %s/%s %s\n", version.Long(), or(status.Version), runtime.GOOS, runtime.GOARCH, bytes.TrimSpace(kernel)), nil)
	d.json("status.json", status, down)
	d.program(ctx, "logs/journal.log", "journalctl --unit=weir-agent --lines=5000 --output=cat --quiet")
	if down != nil {
		fmt.Fprintf(d.app.errOut, "weir: collecting without the agent: %s\n", down)
	} else {
		settings, err := agent.Settings(ctx)
		d.json("settings.json", settings, err)
		config, err := agent.Config(ctx)
		if d.json("config.json", config, err); err == nil {
			root = config.BpffsRoot
			if log := filepath.Join(config.RunDir, "proxy.log"); fileExists(log) {
				d.program(ctx, "logs/proxy.log", "tail -n 5000", log)
			}
		}
		d.weir(ctx, "logs/agent.log", "log show")
		for _, table := range []string{"source", "endpoint", "policy", "identity", "node", "service", "fqdn", "ip", "egress"} {
			d.weir(ctx, "tables/"+table+".json", table+" list")
		}
		d.weir(ctx, "tables/encryption.json", "encryption status")
		leases, err := agent.IPAM(ctx)
		d.json("tables/lease.json", leases, err)
		sizes, err := agent.Maps(ctx)
		d.json("maps/sizes.json", sizes, err)
	}
	d.program(ctx, "host/addresses.txt", "ip address")
	d.program(ctx, "host/routes4.txt", "ip -4 route show table all")
	d.program(ctx, "host/routes6.txt", "ip -6 route show table all")
	d.program(ctx, "host/rules4.txt", "ip -4 rule")
	d.program(ctx, "host/rules6.txt", "ip -6 rule")
	rules, err := listNftables(ctx)
	d.Add("host/nftables-netlink.txt", []byte(rules), err)
	if _, err := exec.LookPath("nft"); err == nil { // its form is easier to read
		d.program(ctx, "host/nftables.txt", "nft list ruleset")
	}
	for _, m := range []string{"metrics", "endpoint", "ipcache", "ct"} {
		d.weir(ctx, "maps/"+m+".json", "bpf "+m, "--bpf-root", root)
	}
	if down == nil {
		d.endpoints(ctx)
	}
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// endpoints adds the log of each endpoint, and each policy slot once.
func (d dump) endpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, endpointsTimeout)
	defer cancel()
	endpoints, err := d.app.agent().Endpoints(ctx, nil, nil)
	if err != nil {
		d.Add("endpoints.txt", nil, err)
	}
	done := map[uint32]bool{0: true} // slot 0 has no entries
	for _, e := range endpoints {
		d.weir(ctx, fmt.Sprintf("logs/endpoint-%d.json", e.ID), fmt.Sprint("endpoint log ", e.ID))
		if slot := e.Policy.Slot; !done[slot] {
			done[slot] = true
			d.weir(ctx, fmt.Sprintf("maps/policy-slot-%d.json", slot), fmt.Sprint("bpf policy ", e.ID))
		}
	}
}

func (d dump) json(name string, v any, err error) {
	var data []byte
	if err == nil {
		data, err = json.MarshalIndent(v, "", "  ")
	}
	d.Add(name, data, err)
}

// weir adds the output of a command of weir.
func (d dump) weir(ctx context.Context, name, command string, more ...string) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	if more = append(more, "--socket", d.app.socket); strings.HasSuffix(name, ".json") {
		more = append(more, "--output=json")
	}
	var out bytes.Buffer
	a := &app{out: &out, errOut: io.Discard}
	root := a.root()
	root.PersistentPreRunE = nil // no progress line, and no change of the signals
	root.SetArgs(append(strings.Fields(command), more...))
	err := root.ExecuteContext(ctx)
	if errors.Is(err, errNo) { // an answer, not a failure
		err = nil
	}
	d.Add(name, out.Bytes(), err)
}

// program adds the output of another program.
func (d dump) program(ctx context.Context, name, command string, more ...string) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	words := append(strings.Fields(command), more...)
	out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput()
	d.Add(name, out, err)
}
