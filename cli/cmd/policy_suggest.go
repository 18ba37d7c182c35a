package cmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/offline/format"
	"github.com/weirnet/weir/pkg/offline/suggest"
	"github.com/weirnet/weir/pkg/spell"
)

func (a *app) policySuggest() *cobra.Command {
	var o suggest.Options
	c := &cobra.Command{Use: "suggest [FILE]", Short: "suggest the narrowest policies that allow recorded flows",
		Long: "FILE holds events as weir monitor -o json prints them, one on each line; - or no FILE is the standard input. The command\n" +
			"prints policies as YAML. They apply to the pods and directions for which there are events, and allow only the recorded\n" +
			"connections that passed, so record until everything that has to work has happened. If a rule had to be wider than the\n" +
			"recorded connections, a comment at the top says so.\n" +
			"There is one policy for each workload. Selectors leave out labels that change with a release, a run or a replica, such as\n" +
			"app.kubernetes.io/version and helm.sh/chart. If a policy allows no recorded connection, there is a warning.\n" +
			"Packets that passed only in audit mode (events of type audit) count as passed. So if the policies of a pod deny too much,\n" +
			"turn on audit mode (weir endpoint audit ID on), record, and let this command suggest better ones. Review the result: it\n" +
			"also allows unwanted connections, if they were recorded.",
		Example: "  weir policy suggest flows.jsonl > policies/suggested.yaml",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usageError{spell.Count(len(args), "argument") + " given; usage: " + c.UseLine()}
			}
			return nil
		}}
	c.Flags().StringVar(&o.Kind, "kind", "", "NetworkPolicy or CiliumNetworkPolicy (default NetworkPolicy, if that kind can express the rules)")
	c.Flags().IntVar(&o.MaxAddresses, "max-addresses", 32, "list at most this many outside addresses one by one; if there are more, allow all outside addresses")
	c.Flags().StringSliceVar(&o.IgnoreLabels, "ignore-label", nil, "also leave these label keys out of selectors")
	c.Flags().StringSliceVar(&o.KeepLabels, "keep-label", nil, "select by these label keys, although they change with a release")
	c.Flags().BoolVar(&o.DNS, "dns", true, "allow DNS with the name servers in kube-system, even if it was not recorded")
	c.RunE = func(c *cobra.Command, args []string) error {
		in, name := c.InOrStdin(), "stdin"
		if len(args) == 1 && args[0] != "-" {
			f, err := os.Open(args[0])
			if err != nil {
				return fmt.Errorf("reading flows: %w", err)
			}
			defer f.Close()
			in, name = f, args[0]
		}
		events, err := readEvents(in, name)
		if err != nil {
			return err
		}
		return a.runSuggest(events, o)
	}
	return c
}

// maxEvent is the longest line of an event.
const maxEvent = 1 << 20

// readEvents reads one event a line; empty lines are skipped.
func readEvents(in io.Reader, name string) ([]gen.Event, error) {
	var out []gen.Event
	s := bufio.NewScanner(in)
	s.Buffer(nil, maxEvent)
	line := 0
	for s.Scan() {
		line++
		text := bytes.TrimSpace(s.Bytes())
		if len(text) == 0 {
			continue
		}
		var e gen.Event
		if err := json.Unmarshal(text, &e); err != nil {
			return nil, fmt.Errorf("%s:%d: the line is not a JSON event of weir monitor; record the flows with: weir monitor -o json > FILE", name, line)
		}
		out = append(out, e)
	}
	if err := s.Err(); err != nil {
		return nil, fmt.Errorf("%s:%d: %w", name, line+1, err)
	}
	return out, nil
}

func (a *app) runSuggest(events []gen.Event, o suggest.Options) error {
	r, err := suggest.From(events, o)
	if err != nil {
		return err
	}
	if len(r.Objects) == 0 {
		return fmt.Errorf("none of the %d events is about a pod, so there is nothing to suggest; record with weir monitor -o json while the pods work", len(events))
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(a.errOut, "warning:", w)
	}
	if a.format == "json" {
		policies := []any{}
		for _, p := range r.Objects {
			policies = append(policies, p.Value)
		}
		return a.printJSON(map[string]any{"policies": policies, "notes": append([]string{}, r.Notes...), "warnings": append([]string{}, r.Warnings...)})
	}
	var b bytes.Buffer
	for _, n := range r.Notes {
		fmt.Fprintf(&b, "# %s\n", n)
	}
	for i, p := range r.Objects {
		text, err := yaml.Marshal(p.Value)
		if err != nil {
			return fmt.Errorf("writing %s: %w", p.Resource, err)
		}
		if i > 0 {
			b.WriteString("---\n")
		}
		b.Write(text)
	}
	out, err := format.Format(b.Bytes())
	if err != nil {
		return fmt.Errorf("writing the policies: %w", err)
	}
	_, err = a.out.Write(out)
	return err
}
