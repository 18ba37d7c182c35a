package cmd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow/filter"
	"github.com/weirnet/weir/pkg/offline/format"
	"github.com/weirnet/weir/pkg/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/spell"
)

func (a *app) policySuggest() *cobra.Command {
	var o suggest.Options
	c := &cobra.Command{Use: "suggest [FILE]", Short: "suggest the narrowest policies that allow recorded flows",
		Long: "FILE holds events of weir observe -o json, weir monitor -o json, an export or hubble observe -o jsonpb;\n" +
			"- or no FILE is the standard input.\n" +
			"With --history, --since or --live the events come from the agent instead, which keeps only its newest flows. The command\n" +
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
	var since time.Time
	history := c.Flags().Bool("history", false, "read the flows in the agent's history instead of a file")
	c.Flags().Func("since", "read the agent's history since `TIME`: an age such as 5m, or a time in RFC 3339", setTime(&since))
	namespace := c.Flags().StringP("namespace", "n", "", "suggest only policies for the pods of this `NAMESPACE`")
	var live liveCluster
	live.agentFlags(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var events []gen.Event
		noInput := len(args) == 0 && term.IsTerminal(int(os.Stdin.Fd()))
		switch {
		case !*history && since.IsZero() && !live.chosen() && !(noInput && asPlugin()):
			err = a.readRecorded(append(args, "-")[0], c.InOrStdin(), func(e *gen.Event, _ int) { events = append(events, *e) })
		case len(args) > 0:
			return usageError{"--history, --since and --live read from the agent; leave out FILE"}
		default:
			var complete bool
			events, complete, err = a.history(c.Context(), &live, flowQuery{since: since, deny: []filter.Filter{{"type": {"end", "agent"}}}})
			if err == nil && !complete {
				return errors.New("the flows of a node are missing, so the policies could cut its pods off; to go on without them: weir observe --live --all -o json | weir policy suggest")
			}
			if len(events) > 0 {
				fmt.Fprintf(a.errOut, "weir: the oldest flow is from %s; connections that began earlier are missing\n", events[0].Time.Local().Format(time.DateTime))
			}
		}
		if err != nil {
			return err
		}
		return a.runSuggest(events, o, *namespace)
	}
	return c
}

func (a *app) runSuggest(events []gen.Event, o suggest.Options, namespace string) error {
	// A frame that the node cannot parse, such as IPv6 on a node without it, has no addresses.
	events = slices.DeleteFunc(events, func(e gen.Event) bool {
		return e.Type == gen.EventDrop && e.Source.IP == "" && e.Destination.IP == "" && (len(e.Source.Labels) == 0 || len(e.Destination.Labels) == 0)
	})
	if namespace != "" {
		inside := func(pod string) bool { return strings.HasPrefix(pod, namespace+"/") }
		events = slices.DeleteFunc(events, func(e gen.Event) bool {
			return e.Source.IP != "" && !inside(e.Source.Pod) && !inside(e.Destination.Pod)
		})
	}
	r, err := suggest.From(events, o)
	if err != nil {
		return err
	}
	if namespace != "" {
		r.Objects = slices.DeleteFunc(r.Objects, func(p k8s.Object) bool { return p.Resource.Namespace != namespace })
		if len(r.Objects) == 0 {
			return fmt.Errorf("no event is about a pod of the namespace %s, so there is nothing to suggest; check --namespace", namespace)
		}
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
