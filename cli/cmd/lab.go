//go:build linux

package cmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/version"
)

// labOptions are the flags of the lab commands.
type labOptions struct {
	brief                           bool
	dir, bpffs, binDir, enforcement string
	nodes                           int
	routing                         string
	store                           string
	encryption                      string
	peer, knownAs                   string
	agentFlags                      []string
	timeout                         time.Duration
}

const (
	labNode     = "lab"
	labServices = "10.96.0.0/12,fd00:96::/112"
)

func (a *app) lab() *cobra.Command {
	o := &labOptions{}
	up := &cobra.Command{Use: "up DIR", Short: "start a lab: an agent in a network namespace, with the pods of a directory", Args: exactArgs(1),
		Long: "DIR holds the Kubernetes YAML of pods, namespaces and policies. DIR/lab/outside.yaml may list outside hosts, " +
			"which Weir does not manage. Services work if their cluster IPs are in " + labServices + ".\n\n" +
			"Pods with hostNetwork are not attached, and the node serves their ports instead. The command prints the pods that it left out.\n\n" +
			"With --nodes, the nodes n1, n2 and so on share one link. A pod goes to the node in its spec.nodeName, " +
			"or else to the next one in turn. The agents watch a copy of DIR, which is source/ below --dir.\n\n" +
			"With --peer, a second cluster runs on the same link, in peers/NAME below --dir, and the two are joined. Each has an API server, " +
			"as with --store kube. Policies and identities cross the clusters, but Services do not. " +
			"Outside hosts come only from the first cluster's DIR.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.applyEncryption(c.Flags()); err != nil {
				return err
			}
			if o.peer != "" || o.knownAs != "" {
				return a.labUpMesh(c.Context(), o, c.Flags(), args[0])
			}
			l, skipped, err := a.labUp(c.Context(), o, args[0])
			if err != nil {
				return err
			}
			fmt.Fprintf(a.out, "lab in %s: %d pods, %d outside hosts\n", l.Dir(), len(l.Record.Pods), len(l.Record.Hosts))
			a.labAgents(l)
			for _, line := range slices.Concat(l.HostPodLines(), skipped) {
				fmt.Fprintln(a.out, line)
			}
			return nil
		}}
	up.Flags().IntVar(&o.nodes, "nodes", 1, "number of nodes, each with its own agent")
	up.Flags().StringVar(&o.routing, "routing", "native", "how packets travel between several nodes: native or vxlan")
	up.Flags().StringVar(&o.encryption, "encryption", "off", "the agents' encryption: wireguard, migrate or off; encryption changes the defaults to two nodes and vxlan, and needs wireguard-go if the kernel has no WireGuard")
	up.Flags().StringVar(&o.store, "store", "folder", "what the nodes share: folder (only the objects), etcd (also identity numbers and pods; needs the program etcd) or kube (the same in an API server; needs kube-apiserver too)")
	up.Flags().StringVar(&o.peer, "peer", "", "start and join a second cluster, given as `NAME=DIR`; needs kube-apiserver and etcd")
	up.Flags().StringVar(&o.knownAs, "known-as", "", "with --peer, the `NAME` of the first cluster (default: the last part of DIR)")
	up.Flags().StringVar(&o.enforcement, "policy-enforcement", "default", "which pods are isolated: default (those that a policy selects), always (all) or never (none)")
	up.Flags().StringVar(&o.binDir, "bin-dir", "", "where weir-agent and weir-cni are (default: beside this binary)")
	up.Flags().StringVar(&o.bpffs, "bpffs", "/sys/fs/bpf", "a mounted bpffs")
	up.Flags().StringArrayVar(&o.agentFlags, "agent-flag", nil, "a further flag for the agent, such as --mtu=1400")
	probe := &cobra.Command{Use: "probe", Short: "send real packets between all pods and hosts, and print a table of the verdicts", Args: exactArgs(0),
		Long: "Every pod and host tries every port that a pod or host declares. Pods also try each port of a Service (svc:), " +
			"whose cell shows the verdict for the backend that was chosen.\n\n" +
			"In the table, \".\" means allowed, I denied at ingress, E denied at egress, and B denied at both. \"-\" means not probed, " +
			"and \"?\" means no answer for an unknown reason. The rules of the denied cells follow the table.\n\n" +
			"With several nodes, \"node\" is the node of the pod at the other end. " +
			"A packet that is denied at egress never reaches another node, so the command asks that node's agent whether the cell is E or B.",
		RunE: func(c *cobra.Command, _ []string) error { return a.labProbe(c.Context(), o) }}
	probe.Flags().DurationVar(&o.timeout, "timeout", 700*time.Millisecond, "how long one probe waits for its answer")
	exec := &cobra.Command{Use: "exec [flags] POD -- COMMAND...", DisableFlagsInUseLine: true, Short: "run a command in the network of a pod or host of the lab", Args: atLeastArgs(2),
		Long: "POD is NAMESPACE/NAME, a NAME that is unique, an outside host, or \"node\" for the node itself. " +
			"A pod with hostNetwork means its node. Several nodes are called n1, n2 and so on, and \"node\" is n1. " +
			"For a pod of the peer cluster, write POD@NAME.\n\n" +
			"All arguments after POD belong to COMMAND. The exit code is that of COMMAND, or 128 plus the number of the signal that ended it.",
		RunE: func(c *cobra.Command, args []string) error {
			if args[1] == "--" {
				args = slices.Delete(args, 1, 2)
			}
			return a.labExec(c.Context(), o, args[0], args[1:])
		}}
	exec.Flags().SetInterspersed(false)
	down := &cobra.Command{Use: "down", Short: "stop the lab and remove everything that it made", Args: exactArgs(0), RunE: func(c *cobra.Command, _ []string) error {
		l, err := openLab(o.dir)
		if err != nil {
			return err
		}
		return l.Down(c.Context())
	}}
	serve := &cobra.Command{Use: "serve DIR", Short: "serve the ports of a lab's pods", Hidden: true, Args: exactArgs(1), RunE: func(c *cobra.Command, args []string) error {
		l, err := lab.Open(args[0])
		if err != nil {
			return err
		}
		return l.Serve(c.Context())
	}}
	g := group("lab", "try policies with a real agent and real packets on this machine (needs root)", up, probe, exec, down, serve, a.labDemo(o))
	g.Example = "  weir lab up examples/shop              # (needs root)\n" +
		"  weir lab probe                         # (needs root)\n" +
		"  weir lab exec ops/console -- ip addr   # (needs root)\n" +
		"  weir lab down                          # (needs root)"
	g.AddCommand(labFaults(o)...)
	g.PersistentFlags().StringVar(&o.dir, "dir", "/run/weir-lab", "directory for the lab's state; give another one for a second lab")
	return g
}

// labRoot refuses users other than root, before the command changes anything.
func labRoot() error {
	if os.Geteuid() != 0 {
		return errors.New("a lab makes network namespaces and loads programs: run it as root")
	}
	return nil
}

// openLab opens a lab that is up.
func openLab(dir string) (*lab.Lab, error) {
	l, err := lab.Open(dir)
	if err != nil {
		return nil, err
	}
	return l, labRoot()
}

// labUp builds the lab of a folder, and says which of its pods are not in it.
func (a *app) labUp(ctx context.Context, o *labOptions, dir string) (l *lab.Lab, skipped []string, err error) {
	if err := labRoot(); err != nil {
		return nil, nil, err
	}
	nodes, err := o.nodeSpecs()
	if err != nil {
		return nil, nil, err
	}
	cfg, skipped, err := o.config(ctx, dir, nodes)
	if err != nil {
		return nil, nil, err
	}
	if l, err = lab.Up(ctx, cfg); err == nil {
		awaitLab(ctx, l)
	}
	return l, skipped, err
}

// config describes the lab of a folder.
func (o *labOptions) config(ctx context.Context, dir string, nodes []lab.NodeSpec) (cfg lab.Config, skipped []string, err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return cfg, nil, err
	}
	cfg = lab.Config{
		Dir: o.dir, SourceDir: dir, NodeName: labNode, Nodes: nodes,
		Ready:   func(socket string) error { return client.WaitReady(ctx, socket, version.String()) },
		BPFRoot: filepath.Join(o.bpffs, "weir-lab"+strings.NewReplacer("/", "-", ".", "_").Replace(o.dir)), // bpffs refuses dots
	}
	cfg.AgentFlags = []string{"--routing=" + o.routing}
	if cfg.Encryption = encryption.Mode(o.encryption).On(); cfg.Encryption {
		cfg.AgentFlags = append(cfg.AgentFlags, "--encryption="+o.encryption)
	}
	if len(cfg.Nodes) == 0 {
		cfg.AgentFlags = []string{"--ipv4-pool=10.77.0.0/24", "--ipv6-pool=fd00:77::/112"}
		cfg.NodeAddrs = []netip.Addr{netip.MustParseAddr("10.77.0.1"), netip.MustParseAddr("fd00:77::1")}
	}
	cfg.AgentFlags = slices.Concat(cfg.AgentFlags, []string{"--policy-enforcement=" + o.enforcement, "--service-cidrs=" + labServices}, o.agentFlags)
	if err := labBinaries(&cfg, o.binDir); err != nil {
		return cfg, nil, err
	}
	if err := o.chooseStore(&cfg); err != nil {
		return cfg, nil, err
	}
	if cfg.Pods, cfg.HostPods, skipped, err = labPods(dir, cfg.Nodes...); err != nil {
		return cfg, nil, err
	}
	cfg.Hosts, err = labHosts(filepath.Join(dir, "lab", "outside.yaml"))
	return cfg, skipped, err
}

// awaitLab waits for the parts that are ready later than the agents.
func awaitLab(ctx context.Context, l *lab.Lab) {
	awaitAgents(ctx, l, 30*time.Second, hasProxy)
	awaitAgents(ctx, l, 10*time.Second, hasBackends)
	awaitAgents(ctx, l, 30*time.Second, hasHandshakes)
}

// awaitAgents waits, for a limited time, until a condition holds on all nodes.
func awaitAgents(ctx context.Context, l *lab.Lab, limit time.Duration, ok func(context.Context, *client.Client) bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, n := range l.Nodes() {
		agent := client.New(n.Socket(), version.String())
		for ctx.Err() == nil && !ok(ctx, agent) {
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// hasProxy reports that an agent does not warn of its proxy. A pod does not wait long for a
// proxy that starts slowly, so the first probes would be refused.
func hasProxy(ctx context.Context, agent *client.Client) bool {
	s, err := agent.Status(ctx)
	return err == nil && !slices.ContainsFunc(s.Components, func(c gen.Component) bool { return c.Name == "proxy" })
}

// hasBackends reports whether all frontends have a backend. A new pod becomes one after a moment.
func hasBackends(ctx context.Context, agent *client.Client) bool {
	services, err := agent.Services(ctx)
	return err == nil && !slices.ContainsFunc(services, func(s gen.Service) bool {
		return slices.ContainsFunc(s.Frontends, func(f gen.ServiceFrontend) bool { return len(f.Backends) == 0 })
	})
}

// labBinaries finds the agent and the plugin beside this binary.
func labBinaries(cfg *lab.Config, dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if dir == "" {
		dir = filepath.Dir(self)
	}
	cfg.Agent, cfg.Plugin = filepath.Join(dir, "weir-agent"), filepath.Join(dir, "weir-cni")
	packaged := filepath.Join(dir, "../lib/cni/weir-cni") // in a package, installed or only unpacked
	_, errBeside := os.Stat(cfg.Plugin)
	_, errPackaged := os.Stat(packaged)
	if errBeside != nil && errPackaged == nil {
		cfg.Plugin = packaged
	}
	for _, b := range []string{cfg.Agent, cfg.Plugin} {
		if _, err := os.Stat(b); err != nil {
			return fmt.Errorf("%w; install the package weir, or build the binaries with: make build", err)
		}
	}
	cfg.Server = []string{self, "lab", "serve"}
	return nil
}

// labPods lists the folder's pods that have a network of their own and those in the
// node's network. For each other pod, skipped says why it is not in the lab.
func labPods(dir string, nodes ...lab.NodeSpec) (pods, hostPods []lab.Pod, skipped []string, err error) {
	snap, problems, err := folder.Load([]string{dir}, folder.Options{ClusterName: clusterName, NodeName: labNode})
	if err != nil {
		return nil, nil, nil, err
	}
	if problems = source.Errors(problems); len(problems) > 0 {
		return nil, nil, nil, fmt.Errorf("%s (and %d more); see: weir policy validate %s", problems[0], len(problems)-1, dir)
	}
	here := fmt.Sprintf("the only node here is %q", labNode)
	if len(nodes) > 0 {
		here = fmt.Sprintf("the nodes here are %s to %s", nodes[0].Name, nodes[len(nodes)-1].Name)
	}
	for _, key := range snap.PodOrder {
		p := snap.Pods[key]
		if p.Ended() {
			skipped = append(skipped, fmt.Sprintf("# %s is not in the lab: it has run to its end", key))
			continue
		}
		placed := slices.ContainsFunc(nodes, func(n lab.NodeSpec) bool { return n.Name == p.Node })
		if !placed && p.Node != "" && p.Node != labNode {
			skipped = append(skipped, fmt.Sprintf("# %s is not in the lab: it runs on node %s, and %s", key, p.Node, here))
			continue
		}
		pod := lab.Pod{Namespace: p.Namespace, Name: p.Name, UID: p.UID, IPs: p.IPs}
		if placed {
			pod.Node = p.Node
		}
		for _, port := range snap.Ports[key] {
			pod.Ports = append(pod.Ports, lab.Port{Proto: port.Proto, Port: port.Port})
		}
		if p.HostNetwork {
			hostPods = append(hostPods, pod)
			continue
		}
		pods = append(pods, pod)
	}
	if len(pods) == 0 {
		why := ""
		for _, p := range hostPods {
			skipped = append(skipped, lab.HostPodLine(p.Key(), "the node"))
		}
		for _, line := range skipped {
			why += "\n" + line
		}
		return nil, nil, nil, fmt.Errorf("%s holds no pod to attach; add Pod objects with a network of their own, without nodeName or with nodeName %s%s", dir, labNode, why)
	}
	return pods, hostPods, skipped, nil
}

// labHosts reads the outside hosts; a missing file means none.
func labHosts(path string) ([]lab.Host, error) {
	read, err := folder.Outside(path)
	if err != nil {
		return nil, err
	}
	var hosts []lab.Host
	for _, h := range read {
		host := lab.Host{Name: h.Name, Addresses: h.Addrs}
		for _, p := range h.Ports {
			host.Ports = append(host.Ports, lab.Port{Proto: p.Proto, Port: p.Port})
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

// labExec runs a command in a namespace of the lab with this process's terminal.
func (a *app) labExec(ctx context.Context, o *labOptions, name string, command []string) error {
	l, err := openLab(o.dir)
	if err != nil {
		return err
	}
	where, err := l.Source(name)
	if err != nil {
		return err
	}
	cmd := osexec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, a.out, a.errOut
	cmd.Cancel = func() error { return cmd.Process.Signal(unix.SIGTERM) }
	return a.ended(ctx, command[0], where.Netns.Do(cmd.Run))
}

// ended turns the result of a command into the exit code of weir, and prints the signal
// that ended the command, if there was one.
func (a *app) ended(ctx context.Context, name string, err error) error {
	var exited *osexec.ExitError
	code := 0
	if errors.As(err, &exited) {
		code = exited.ExitCode()
		if status, ok := exited.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			code = 128 + int(status.Signal())
			fmt.Fprintf(a.errOut, "weir: %s was ended by a signal: %s\n", name, status.Signal())
		}
	}
	switch {
	case code != 0:
		return exitError(code)
	case err != nil && ctx.Err() != nil:
		fmt.Fprintf(a.errOut, "weir: interrupted; %s was told to end\n", name)
		return exitError(128 + int(unix.SIGTERM))
	}
	return err
}

// labProbe prints the tables of a running lab and each denied cell's rule.
func (a *app) labProbe(ctx context.Context, o *labOptions) error {
	l, err := openLab(o.dir)
	if err != nil {
		return err
	}
	p, err := lab.ProbeMatrix(ctx, l, o.timeout)
	if err != nil {
		return err
	}
	return a.show(p.Tables, func() error {
		if a.width > 0 {
			return a.printProbed(*p, l.HostPodLines())
		}
		err := p.Write(a.out)
		for _, line := range l.HostPodLines() {
			fmt.Fprintln(a.out, line)
		}
		return err
	})
}

// beside is a second lab of the same folder beside the first.
func (o *labOptions) beside(suffix string) *labOptions {
	c := *o
	c.dir += suffix
	return &c
}
