package cmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/source"
)

var tableFormats = map[string]func(io.Writer, []simulate.Table) error{
	"table": render.Text, "csv": render.CSV, "markdown": render.Markdown, "dot": render.Dot, "svg": render.SVG, "html": render.HTML, "lab": render.Lab,
}

func (a *app) policyTable() *cobra.Command {
	o, s := &offline{}, &scope{}
	folders := pathsFlag{fallback: "."}
	c := s.flags(o.liveFlags(o.flags(&cobra.Command{Use: "table [DIR]", Short: "show who can reach whom, without an agent", Args: atMostArgs(1),
		Long: "Rows are clients, and columns are the declared ports of servers. A server that declares none gets the ports that rules name. " +
			"A legend explains the cells.\n\n" +
			"Pods of a namespace that the policies treat alike share a row. Outside addresses are \"world\", apart from the blocks that get " +
			"other verdicts. With --pod there are two tables: from the pod, and to it. A table of more than 10,000,000 cells is refused. A " +
			"terminal gets colours, unless NO_COLOR is set.\n\n" +
			"-o also takes csv, markdown, dot (a graph for Graphviz), svg, html, and lab (the form of weir lab probe).\n\n" +
			"-o summary lists unprotected workloads, what the internet reaches, what reaches it, and the namespaces. It is the default on " +
			"a terminal that is too narrow for the table." + "\n\n" +
			offlineHelp,
		Example:     "  weir policy table examples/shop --pod shop/api\n  weir policy table -f examples/shop --to world -o markdown",
		Annotations: map[string]string{moreFormats: "csv markdown dot svg html lab summary"},
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("folder") {
				if len(args) > 0 {
					return usageError{"the directory is given twice; give either DIR or -f DIR"}
				}
				args = folders.paths
			}
			whole := s.pod == "" && s.to == "" && s.ports == nil
			if a.format == "summary" && !whole {
				return usageError{"-o summary is about all connections; leave out --pod, --to and --port"}
			}
			defer workspace.CollectLess()()
			a.progress.step("reading")
			f, err := o.readArgs(args)
			if err != nil {
				return err
			}
			if len(f.Sketch.Pods) == 0 && len(f.Gaps) > 0 {
				return fmt.Errorf("%s has no pods in the part that was read, so the table would be empty; the lines above say how to read the rest", f.Path)
			}
			if len(f.Sketch.Pods) == 0 {
				return fmt.Errorf("%s has no pods with a network of their own, so the table would be empty; add workloads or Pod objects (the pods of tests do not count)", f.Path)
			}
			defer o.warn(workspace.AmbientWarning(f.Path, f.Sketch)...)
			a.progress.step("judging")
			cluster, err := f.Cluster()
			if err != nil {
				return err
			}
			if a.format == "summary" {
				return a.printSummary(f, cluster)
			}
			q, err := s.query(cluster)
			if err != nil {
				return err
			}
			compute := cluster.Tables
			if a.format == "lab" {
				compute = cluster.LabTables
			}
			onScreen := a.width > 0 && a.format == "table"
			q.MarkUncertain = onScreen || a.format == "json"
			maySumUp := onScreen && whole && !c.Flags().Changed("output")
			if maySumUp {
				q.MaxColumns = a.width
			}
			tables, err := compute(q, f.Sketch.Ports())
			if maySumUp && (err != nil || !a.fits(tables)) { // the error is that of too many cells or columns
				return a.printSummary(f, cluster)
			}
			if err != nil {
				return err
			}
			o.warn(workspace.AddressWarning(f, "", "")...)
			for i := range tables {
				if onScreen {
					markUncertain(&tables[i])
				}
				tables[i].Notes = append(slices.Clip(tables[i].Notes), gapNotes(f.Gaps, a.format != "table")...)
				if engine := f.Sketch.Engine.Name; engine != "" {
					tables[i].Notes = append(tables[i].Notes, "a connection also needs the verdict of "+engine+", which ignores Cilium's kinds")
				}
			}
			if onScreen {
				text, _ := a.tablesOnScreen(tables)
				_, err := io.WriteString(a.out, text)
				return err
			}
			return a.show(tables, func() error { return tableFormats[a.format](a.out, tables) })
		}})))
	c.Flags().VarP(&folders, "folder", "f", "directory or file to read, or - for the standard input; may be repeated")
	o.parsed.Parsed = nil // each text is read once
	return o.peerFlags(o.aloneFlag(c))
}

// gapNotes returns lines for the legend. A terminal has shown the gaps already, so it gets a reminder.
func gapNotes(gaps []source.Problem, inFull bool) (notes []string) {
	if len(gaps) > 0 && !inFull {
		return []string{"parts of the input were not read or are made up; the standard error lists them"}
	}
	for _, p := range gaps {
		notes = append(notes, p.String())
	}
	return notes
}

// scope holds the flags that limit a table or a difference.
type scope struct {
	pod, to string
	ports   []string
}

// flags adds them to a command.
func (s *scope) flags(c *cobra.Command) *cobra.Command {
	defer groupFlags(c.Flags(), filterFlagGroup)()
	c.Flags().StringVar(&s.pod, "pod", "", "only connections from or to this pod, workload (deploy/web) or host")
	c.Flags().StringVar(&s.to, "to", "", "only connections to this pod, workload, host, address, CIDR, world, svc:NAMESPACE/NAME[:PORT] or ing:NAMESPACE/NAME")
	c.Flags().StringArrayVar(&s.ports, "port", nil, "only this port, on every destination: 80, 53/UDP, or ICMP for a ping; may be repeated")
	return c
}

// query checks the flags. A name must be known in one of the clusters.
func (s scope) query(clusters ...*simulate.Cluster) (q simulate.Query, err error) {
	for _, text := range s.ports {
		p, err := target.ParsePort(text)
		switch {
		case err != nil:
			return q, usageError{fmt.Sprintf("--port %q is not a port; give a number from 1 to 65535, as in 80 or 53/UDP, or ICMP", text)}
		case p.Name != "":
			return q, usageError{fmt.Sprintf("--port %s: a name may mean another port on each pod; give a number", text)}
		case target.HasBackends(s.to):
			return q, usageError{"--port does not apply to a Service or an Ingress; leave it out, or write --to svc:NAMESPACE/NAME:PORT"}
		}
		q.Ports = append(q.Ports, p)
	}
	if q.Pod, err = namedIn(s.pod, clusters); err != nil {
		return q, fmt.Errorf("--pod: %w", err)
	}
	q.To = s.to
	if _, isPrefix := q.Prefix(); !isPrefix && s.to != target.World && !target.HasBackends(s.to) {
		if q.To, err = namedIn(s.to, clusters); err != nil {
			return q, fmt.Errorf("--to: %w; it also takes a CIDR, world, svc:NAME and ing:NAME, and --port chooses the port", err)
		}
	}
	return q, nil
}

// namedIn returns the full name of a pod or host; an empty name stays empty.
func namedIn(name string, clusters []*simulate.Cluster) (full string, err error) {
	if name == "" {
		return "", nil
	}
	for _, c := range clusters {
		if full, err = testfile.Named(c, orInferred(c, name)); err == nil {
			break
		}
	}
	return full, err
}
