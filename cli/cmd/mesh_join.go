package cmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/mesh"
)

const meshStepTimeout = time.Minute

type joinOptions struct {
	kube                         kubeclient.Options
	agentNamespace               string
	servers, podCIDRs, nodeCIDRs []string // each CLUSTER=VALUE
	yes, dryRun, secret          bool
	timeout                      time.Duration
}

func (a *app) meshJoin() *cobra.Command {
	var o joinOptions
	c := &cobra.Command{
		Use:   "join [NAME=]CONTEXT [NAME=]CONTEXT...",
		Short: "join the clusters of two contexts, in both directions",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 2 && a.format == "yaml" {
				return nil
			}
			return exactArgs(2)(c, args)
		},
		Long: "The command checks that the clusters fit together, shows the verdicts that would change, and asks you to confirm. " +
			"It then writes the objects of the mesh into both clusters. It undoes the join if an operator cannot read its peer, " +
			"or if the pods cannot reach each other.\n\n" +
			"CONTEXT is a context of the kubeconfig. NAME is what policies call that cluster. " +
			"It defaults to the cluster's setting cluster-name, or else to CONTEXT.\n\n" +
			"Repeat the command to add address ranges, and after a peer was rebuilt or got a new address or signing key.\n\n" +
			"With -o yaml, the command changes nothing and prints the objects of the first cluster. Name all peers of that cluster then. " +
			"See https://weirnet.github.io/weir/mesh/#gitops\n\n" +
			"The exit code is 1 if the clusters do not fit or cannot reach each other, if you do not confirm the changes, " +
			"or if a problem remains after the join.",
		Example: "  weir mesh join east west   # (needs a cluster)\n" +
			"  weir mesh join east=admin@a west=admin@b --server west=https://192.0.2.1:6443   # (needs a cluster)",
		Annotations: map[string]string{moreFormats: "yaml"},
		RunE: func(c *cobra.Command, args []string) error {
			err := a.join(c.Context(), o, args, c.InOrStdin())
			if refusal, ok := errors.AsType[*mesh.Refusal](err); ok {
				return a.refuseJoin(refusal)
			}
			return err
		},
	}

	fl := c.Flags()
	fl.BoolVarP(&o.yes, "yes", "y", false, "join without asking, even if verdicts change or a peer is replaced")
	fl.BoolVar(&o.dryRun, "dry-run", false, "only check the clusters and show the changes; exit code 1 if there are any")
	fl.BoolVar(&o.secret, "secret", false, "with -o yaml, print only the Secrets with the peers' tokens")
	fl.StringArrayVar(&o.servers, "server", nil, "where the other cluster's operator reaches a cluster's API server, as `CLUSTER=URL`; may be repeated")
	fl.StringArrayVar(&o.podCIDRs, "pod-cidr", nil, "a further address range of a cluster's pods, as `CLUSTER=CIDR`; may be repeated")
	fl.StringArrayVar(&o.nodeCIDRs, "node-cidr", nil, "address range of a cluster's nodes, as `CLUSTER=CIDR` (default: the /16 or /48 around each node); may be repeated")
	fl.DurationVar(&o.timeout, "timeout", meshStepTimeout, "how long each step may take, such as the first contact")
	fl.StringVar(&o.agentNamespace, "agent-namespace", "", "namespace of Weir in both clusters (default: kube-system, or else all are searched)")
	fl.StringVar(&o.kube.Kubeconfig, "kubeconfig", "", "the kubeconfig `FILE` (default: KUBECONFIG, or ~/.kube/config)")
	fl.DurationVar(&o.kube.Timeout, "request-timeout", kubeclient.DefaultTimeout, "time limit of a request to the API server")
	return c
}

func (a *app) refuseJoin(refusal *mesh.Refusal) error {
	err := a.show(refusal, func() error {
		a.tell("weir: the clusters cannot join, and nothing was changed:")
		for _, reason := range refusal.Reasons {
			a.tell("  " + reason)
		}
		return nil
	})
	return cmp.Or(err, error(errNo))
}

// tell prints a line that is no part of the result.
func (a *app) tell(line string) { _, _ = fmt.Fprintln(a.errOut, printable(line)) }

func (a *app) join(ctx context.Context, o joinOptions, args []string, in io.Reader) error {
	if o.secret && a.format != "yaml" {
		return usageError{"--secret prints an object; add -o yaml"}
	}
	clusters, err := o.clusters(ctx, args)
	if err != nil {
		return err
	}
	switch {
	case o.secret:
		return a.printPeerSecrets(ctx, clusters, o.timeout)
	case a.format == "yaml":
		return a.printJoinObjects(ctx, clusters, o.timeout)
	}

	report, err := a.previewJoin(ctx, clusters[0], clusters[1])
	if err != nil {
		return err
	}
	plan := report.Plan

	harmless := len(report.Changes) == 0 && report.NotCompared == "" && !plan.Replaces()
	switch {
	case o.dryRun:
		return a.endJoin(report, harmless, "nothing was changed")
	case !harmless && !o.yes && !a.confirm(ctx, in, "join?"):
		return a.endJoin(report, false, "nothing was changed; to accept this, repeat the command with --yes")
	}

	if err := plan.Apply(ctx, o.timeout, a.say); err != nil {
		return err
	}
	report.Joined = true
	report.Problems = plan.Problems(ctx, o.timeout)

	lost, checked := plan.CheckFullPackets(ctx, o.timeout, a.say)
	report.Problems = append(report.Problems, lost...)
	lines := joinedLines(report.Problems)
	if !checked {
		report.Unchecked = []string{"whether full packets pass; weir mesh status shows that after the agents' next probes, which need the setting node-probe"}
		lines = append(lines, "not checked: "+report.Unchecked[0])
	}
	return a.endJoin(report, len(report.Problems) == 0, lines...)
}

// say prints a line for people, which must stay out of JSON and YAML.
func (a *app) say(line string) {
	if a.format == "table" {
		_ = a.printLines(line) // the result's line meets the same error
	} else {
		a.tell(line)
	}
}

func joinedLines(problems []string) []string {
	if len(problems) == 0 {
		return []string{"joined; the probes pass in both directions"}
	}
	return append([]string{"joined, but not all is well yet; weir mesh status shows whether this lasts:"}, problems...)
}

func (a *app) endJoin(report joinReport, well bool, lines ...string) error {
	err := a.show(report, func() error { return a.printLines(lines...) })
	if err == nil && !well {
		return errNo
	}
	return err
}

// printJoinObjects prints one file for all peers of the first cluster, because these share the CRDs and some rights.
func (a *app) printJoinObjects(ctx context.Context, clusters []mesh.Cluster, limit time.Duration) error {
	var plans []*mesh.Plan
	for _, peer := range clusters[1:] {
		report, err := a.previewJoin(ctx, clusters[0], peer)
		if err == nil {
			err = report.CheckKeys(ctx, limit)
		}
		if err != nil {
			return err
		}
		plans = append(plans, report.Plan)
	}

	objects, err := mesh.Objects(plans...)
	if err != nil {
		return err
	}
	a.tell("note: a cluster takes only one such file; to add a peer, repeat the command with the contexts of all its peers")
	return a.printObjects(objects...)
}

func (a *app) printPeerSecrets(ctx context.Context, clusters []mesh.Cluster, limit time.Duration) error {
	var secrets []mesh.Object
	for _, peer := range clusters[1:] {
		plan, err := mesh.Prepare(ctx, clusters[0], peer)
		if err != nil {
			return err
		}
		secret, err := plan.Secret(ctx, 0, limit)
		if err != nil {
			return err
		}
		secrets = append(secrets, secret)
	}
	return a.printObjects(secrets...)
}

func (a *app) printObjects(objects ...mesh.Object) error {
	text, err := mesh.YAML(objects...)
	if err == nil {
		_, err = io.WriteString(a.out, text)
	}
	return err
}

// confirm asks only at a terminal.
func (a *app) confirm(ctx context.Context, in io.Reader, question string) bool {
	if f, ok := in.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
		return false
	}
	_, _ = fmt.Fprint(a.errOut, question+" [y/N] ")

	answers := make(chan string, 1)
	go func() { // a read cannot be interrupted
		line, _ := bufio.NewReader(in).ReadString('\n') // no line is no consent
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		return answer == "y" || answer == "yes"
	case <-ctx.Done():
		return false
	}
}

// clusters reads the arguments and flags, and then finds the agents.
func (o joinOptions) clusters(ctx context.Context, args []string) ([]mesh.Cluster, error) {
	clusters, contexts, err := o.parse(args)
	if err != nil {
		return clusters, err
	}

	for i := range clusters {
		c := &clusters[i]
		o.kube.Context = contexts[i]
		if c.API, err = kubeclient.New(o.kube); err != nil {
			return clusters, err
		}

		found, err := c.API.Find(ctx, o.agentNamespace)
		if kubeclient.IsNotInstalled(err) {
			err = fmt.Errorf("no agent of Weir runs in the context %q; install Weir there, or give --agent-namespace", contexts[i])
		}
		if err != nil {
			return clusters, err
		}

		c.Namespace = found.Namespace
		c.Agents = mesh.AgentsOf(c.API, found)
	}
	return clusters, nil
}

func (o joinOptions) parse(args []string) (clusters []mesh.Cluster, contexts []string, _ error) {
	clusters = make([]mesh.Cluster, len(args))
	contexts = slices.Clone(args)
	for i, arg := range args {
		if name, context, named := strings.Cut(arg, "="); named {
			clusters[i].Name = name
			contexts[i] = context
		}
		if contexts[i] == "" {
			return clusters, contexts, usageError{fmt.Sprintf("%q names no context; see kubectl config get-contexts", arg)}
		}
	}

	// each gives the values of a flag to the clusters that they name.
	each := func(flag string, values []string, take func(c *mesh.Cluster, value string) error) error {
		for _, given := range values {
			key, value, _ := strings.Cut(given, "=")
			i := max(slices.Index(contexts, key), slices.IndexFunc(clusters, func(c mesh.Cluster) bool { return c.Name == key }))
			if i < 0 || key == "" {
				return usageError{fmt.Sprintf("--%s %q names none of the clusters; begin it with %s=", flag, given, strings.Join(contexts, "= or "))}
			}
			if err := take(&clusters[i], value); err != nil {
				return usageError{fmt.Sprintf("--%s for %s: %v", flag, key, err)}
			}
		}
		return nil
	}

	err := cmp.Or(
		each("server", o.servers, func(c *mesh.Cluster, value string) error { return addServer(&c.Servers, value) }),
		each("pod-cidr", o.podCIDRs, func(c *mesh.Cluster, value string) error { return addRange(&c.PodCIDRs, value) }),
		each("node-cidr", o.nodeCIDRs, func(c *mesh.Cluster, value string) error { return addRange(&c.NodeCIDRs, value) }),
	)
	return clusters, contexts, err
}

func addServer(servers *[]string, text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(text, ",?#") {
		return errors.New("give one URL, such as https://192.0.2.1:6443")
	}
	*servers = append(*servers, text)
	return nil
}

func addRange(ranges *[]netip.Prefix, text string) error {
	p, err := netip.ParsePrefix(text)
	if err != nil || p != p.Masked() || p.Bits() == 0 {
		return fmt.Errorf("%q is no range; give one prefix without host bits, such as 10.2.0.0/16", text)
	}
	*ranges = append(*ranges, p)
	return nil
}
