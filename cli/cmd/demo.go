//go:build linux

package cmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/version"
)

func (a *app) labDemo(o *labOptions) *cobra.Command {
	var expected, denied, allowed string
	var page bool
	c := &cobra.Command{Use: "demo DIR", Args: exactArgs(1),
		Short: "send real packets in a temporary lab, and compare the verdicts with the expected ones",
		Long: "The command starts a lab of DIR and probes it, as weir lab probe does. " +
			"It prints the resulting table and the one in DIR/lab/expected.txt. If DIR/lab/requests.txt exists, " +
			"it sends those HTTP requests and DNS queries too. It also explains one denied and one allowed connection.\n\n" +
			"It then sends the packets again in a second lab without enforcement, where everything must pass. " +
			"Both labs are removed at the end.\n\n" +
			"The exit code is 1 if a result differs or a lab leaves something of its own behind.",
		RunE: func(c *cobra.Command, args []string) error {
			if expected == "" {
				expected = filepath.Join(args[0], "lab", "expected.txt")
			}
			o.dir = fmt.Sprintf("%s-demo-%d", o.dir, os.Getpid())
			if page {
				_, err := a.withLab(c.Context(), o, args[0], func(l *lab.Lab) error { return a.demoPage(c.Context(), o, l, args[0]) })
				return err
			}
			return a.runDemo(c.Context(), o, args[0], expected, [][2]string{{"denied", denied}, {"allowed", allowed}})
		}}
	c.Flags().StringVar(&expected, "expected", "", "file with the expected table (default DIR/lab/expected.txt)")
	c.Flags().StringVar(&denied, "denied", "ops/scanner shop/api:http", "a denied connection to explain, as \"SRC DST:PORT\"")
	c.Flags().StringVar(&allowed, "allowed", "shop/frontend shop/api:http", "an allowed connection to explain")
	c.Flags().StringVar(&o.bpffs, "bpffs", "/sys/fs/bpf", "a mounted bpffs")
	c.Flags().BoolVar(&o.brief, "brief", false, "run all checks, but print only one table and no list of denials")
	c.Flags().BoolVar(&page, "ui", false, "show the packets in a browser, and keep the lab until interrupted")
	return c
}

func (a *app) runDemo(ctx context.Context, o *labOptions, folder, expected string, pairs [][2]string) error {
	file, err := os.Open(expected)
	if err != nil {
		return fmt.Errorf("reading the expected table: %w", err)
	}
	defer file.Close()
	want, err := lab.ReadTables(file)
	if err != nil {
		return fmt.Errorf("%s: %w", expected, err)
	}

	o.enforcement = "default"
	var differ, denied bool
	first, err := a.withLab(ctx, o, folder, func(l *lab.Lab) (err error) {
		differ, err = a.demoEnforced(ctx, o, l, folder, want, pairs)
		return err
	})
	if err != nil {
		return err
	}

	open := o.beside("-never")
	open.enforcement = "never"
	second, err := a.withLab(ctx, open, folder, func(l *lab.Lab) (err error) {
		denied, err = a.demoOpen(ctx, open, l)
		return err
	})
	if err != nil {
		return err
	}

	left := a.reportLeftovers(ctx, append(first, second...), o.brief)
	if differ || denied || left {
		return errNo
	}
	return nil
}

// withLab starts a lab, uses it and removes it. It returns what the lab had on the machine.
func (a *app) withLab(ctx context.Context, o *labOptions, folder string, use func(*lab.Lab) error) (_ lab.Footprint, err error) {
	l, _, err := a.labUp(ctx, o, folder)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Down(context.WithoutCancel(ctx))) }()

	if err := use(l); err != nil {
		return nil, err
	}
	return l.Footprint()
}

// reportLeftovers prints what the removed labs have left on the machine, and reports whether there is any.
func (a *app) reportLeftovers(ctx context.Context, labs lab.Footprint, brief bool) bool {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	left := labs.LeftOver(ctx)
	switch {
	case len(left) > 0:
		fmt.Fprintf(a.out, "\nleft over:\n  %s\n", strings.Join(left, "\n  "))
	case brief:
		fmt.Fprintln(a.out, "left over: nothing")
	default:
		fmt.Fprintln(a.out, "\nleft over: nothing; the directories, processes and BPF maps of both labs are gone")
	}
	return len(left) > 0
}

// demoPage sends the packets of the matrix and the requests once, and serves the page until ctx ends.
func (a *app) demoPage(ctx context.Context, o *labOptions, l *lab.Lab, folder string) error {
	if _, err := lab.ProbeMatrix(ctx, l, o.timeout); err != nil {
		return err
	}
	if _, err := a.demoRequests(ctx, l, folder); err != nil {
		return err
	}
	fmt.Fprintf(a.out, "\nsend more packets with: weir lab --dir %s probe\n", l.Dir())
	a.socket = l.Socket()
	return a.serveUI(ctx, uiOptions{})
}

// demoEnforced probes with the folder's policies in force and explains the pairs.
func (a *app) demoEnforced(ctx context.Context, o *labOptions, l *lab.Lab, folder string, want []lab.Table, pairs [][2]string) (differ bool, err error) {
	p, err := lab.ProbeMatrix(ctx, l, o.timeout)
	if err != nil {
		return false, err
	}
	fmt.Fprintln(a.out, "== truth table from real packets (. allowed, I denied at ingress, E at egress, B both, - not probed)")
	if o.brief {
		fmt.Fprint(a.out, a.briefTables(p.Tables))
	} else {
		if err := p.Write(a.out); err != nil {
			return false, err
		}
		fmt.Fprintln(a.out, "\n== truth table expected")
		for _, t := range want {
			if err := t.Write(a.out); err != nil {
				return false, err
			}
			fmt.Fprintln(a.out)
		}
	}
	diff := lab.Compare(want, p.Tables)
	for _, d := range diff {
		fmt.Fprintln(a.out, "DIFFERS:", d)
	}
	fmt.Fprintf(a.out, "== %d cells differ\n", len(diff))
	if differ, err = a.demoRequests(ctx, l, folder); err != nil {
		return false, err
	}
	return differ || len(diff) > 0, a.explainPairs(ctx, l, folder, pairs, o.brief)
}

// demoRequests sends the requests of a folder, if it has any, and compares the answers.
func (a *app) demoRequests(ctx context.Context, l *lab.Lab, folder string) (differ bool, err error) {
	path := filepath.Join(folder, "lab", "requests.txt")
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("reading the requests: %w", err)
	}
	fmt.Fprintln(a.out, "\n== real HTTP requests and DNS queries")
	for i, line := range strings.Split(string(text), "\n") {
		line, comment, _ := strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) != 5 {
			return false, fmt.Errorf("%s:%d: write FROM TO:PORT METHOD PATH ANSWER, or FROM TO:PORT query NAME ANSWER", path, i+1)
		}
		r, want, wait := lab.Request{From: words[0], To: words[1], Method: words[2], Target: words[3]}, words[4], 30*time.Second
		if want == lab.NoAnswer {
			wait = lab.DefaultProbeTimeout
		}
		got, err := l.Ask(ctx, r, wait)
		if err != nil {
			return false, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
		if got != want {
			differ, comment = true, " DIFFERS: expected "+want
		}
		fmt.Fprintln(a.out, layout.Wrap(strings.TrimSpace(fmt.Sprintf("%-48s %-11s%s", r, got, comment)), a.width))
	}
	return differ, nil
}

// explainPairs prints the answer of "weir why" for each pair.
func (a *app) explainPairs(ctx context.Context, l *lab.Lab, folder string, pairs [][2]string, brief bool) error {
	agent := client.New(l.Socket(), version.String())
	for _, pair := range pairs {
		var from, to string
		if n, _ := fmt.Sscan(pair[1], &from, &to); n != 2 {
			return usageError{fmt.Sprintf("--%s %q is not \"SRC DST:PORT\"", pair[0], pair[1])}
		}
		q, err := parseWhy(from, to)
		if err != nil {
			return err
		}
		e, err := agent.Why(ctx, q.from, q.to, q.port, q.proto, client.Request{Wording: string(a.wording())})
		if err != nil {
			return err
		}
		text := e.Text
		if brief {
			text = a.briefExplanation(text, folder)
		}
		fmt.Fprintf(a.out, "\n== weir why %s\n%s\n", pair[1], layout.Wrap(text, a.width))
	}
	return nil
}

// demoOpen probes with enforcement off: every cell must be allowed, which
// proves that the servers answer.
func (a *app) demoOpen(ctx context.Context, o *labOptions, l *lab.Lab) (denied bool, err error) {
	p, err := lab.ProbeMatrix(ctx, l, o.timeout)
	if err != nil {
		return false, err
	}
	passed := 0
	for _, r := range p.Results {
		if r.Passed {
			passed++
			continue
		}
		denied = true
		fmt.Fprintf(a.out, "DENIED WITHOUT ENFORCEMENT: %s -> %s: %v\n", r.From.Name, r.To.Column(), r.Err)
	}
	fmt.Fprintf(a.out, "\n== with enforcement never: %d of %d cells allowed\n", passed, len(p.Results))
	return denied, nil
}
