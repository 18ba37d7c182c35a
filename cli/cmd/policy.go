package cmd

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/spell"
)

const policyRefHelp = "KIND is NetworkPolicy, CiliumNetworkPolicy, CiliumClusterwideNetworkPolicy, ClusterNetworkPolicy, AdminNetworkPolicy, " +
	"BaselineAdminNetworkPolicy or CiliumEgressGatewayPolicy. The last five have no namespace, so give only NAME."

func (a *app) policy() *cobra.Command {
	in := &input{}
	validate := in.flags(&cobra.Command{Use: "validate PATH...", Short: "check YAML files for mistakes, without an agent", Long: "PATH is a file, a directory, or - for the standard input. The command prints each problem with its file, line and field. " +
		"It also checks tests (kind PolicyTest), which the agent ignores.\n\n" +
		"The exit code is 1 if a problem is more than a warning. An object with only a warning is still put in force. " +
		"Only the agent can know some problems, such as a file that was emptied; weir status shows those.\n\n" +
		repoHelp,
		Example: "  weir policy validate examples/shop",
		Args:    atLeastArgs(1), RunE: func(_ *cobra.Command, args []string) error { return a.policyValidate(in, args) }})
	get := &cobra.Command{Use: "get KIND [NAMESPACE/]NAME", Short: "show one policy with its rules", Long: policyRefHelp, Args: exactArgs(2), RunE: a.policyGet,
		Example: "  weir policy get NetworkPolicy shop/api"}
	apply := &cobra.Command{Use: "apply FILE", Short: "put the policies of a YAML file in force, either all of them or none", Long: "FILE is a path, or - for the standard input. The policies apply only to one node. To give them to all nodes, use kubectl apply.", Args: exactArgs(1), RunE: a.policyApply,
		Example: "  weir policy apply closed.yaml"}
	remove := &cobra.Command{Use: "delete KIND [NAMESPACE/]NAME", Short: "delete one policy, which ends its enforcement", Long: policyRefHelp, Args: exactArgs(2), RunE: a.policyDelete,
		Example: "  weir policy delete NetworkPolicy test/closed"}

	c := group("policy", "lint, test, compare and suggest policies, and show those in force")
	addCommands(c, "Test policies, without an agent", validate, a.policyLint(), a.policyFmt(),
		a.policyTest(), a.policyTable(), a.policyExplain(), a.policyDiff(), a.policyCI(), a.policyInit())
	addCommands(c, "Learn from recorded traffic", a.policySuggest(), a.policyLearn(), a.policyUnused())
	addCommands(c, "Show and change the policies of an agent", a.policyListCommand(), a.policyStatusCommand(), get, apply, remove)
	return c
}

func (a *app) policyListCommand() *cobra.Command {
	var inForce bool
	c := &cobra.Command{Use: "list", Short: "list the policies in force", Args: exactArgs(0), RunE: func(c *cobra.Command, _ []string) error {
		if inForce {
			return a.policyListInForce(c)
		}
		return a.policyList(c)
	}}
	c.Example = "  weir policy list --in-force\n  weir policy list --live --node worker-1   # (needs a cluster)"
	c.Flags().BoolVar(&inForce, "in-force", false, "also show the version of each policy's file, the time since which it has been in force, and the state of the file")
	return c
}

// policyInForce is a policy with the version of the file that it comes from.
type policyInForce struct {
	Ref  gen.PolicyRef   `json:"ref"`
	File *gen.SourceFile `json:"file,omitempty"`
}

func (a *app) policyListInForce(c *cobra.Command) error {
	list, err := a.agent().Policies(c.Context())
	if err != nil {
		return err
	}
	files, err := a.agent().Sources(c.Context())
	if err != nil {
		return err
	}
	defer a.warnUnenforced(c, list)
	from := origins(files)
	answer := []policyInForce{}
	var lines [][]string
	for _, p := range list.Policies {
		v := from[p.Ref.File]
		one := policyInForce{Ref: p.Ref}
		if v.known {
			one.File = &v.file
		}
		answer = append(answer, one)
		lines = append(lines, append([]string{p.Ref.Kind, or(p.Ref.Namespace), p.Ref.Name, place(p.Ref)}, v.columns()...))
	}
	return a.show(answer, func() error { return a.rows("KIND NAMESPACE NAME PLACE SINCE VERSION FILE-STATE", lines) })
}

func (a *app) policyList(c *cobra.Command) error {
	agent := a.agent()
	list, err := agent.Policies(c.Context())
	if err != nil {
		return err
	}
	defer a.warnUnenforced(c, list)
	return a.show(list, func() error {
		var lines [][]string
		for _, p := range list.Policies {
			isolates := []string{}
			if p.IsolatesIngress {
				isolates = append(isolates, "ingress")
			}
			if p.IsolatesEgress {
				isolates = append(isolates, "egress")
			}
			lines = append(lines, []string{p.Ref.Kind, or(p.Ref.Namespace), p.Ref.Name, joined(isolates), fmt.Sprint(len(p.Rules)), place(p.Ref)})
		}
		if err := a.rows("KIND NAMESPACE NAME ISOLATES RULES PLACE", lines); err != nil {
			return err
		}
		_, err := fmt.Fprintf(a.out, "revision %d\n", list.Revision)
		return err
	})
}

// place prints "file:line" of a policy, or "-".
func place(r gen.PolicyRef) string {
	if r.File == "" || r.Line == 0 {
		return or(r.File)
	}
	return fmt.Sprintf("%s:%d", r.File, r.Line)
}

// policyRef splits NAMESPACE/NAME; a clusterwide policy has the name alone.
func policyRef(args []string) (kind, namespace, name string) {
	namespace, name, ok := strings.Cut(args[1], "/")
	if !ok {
		namespace, name = "", args[1]
	}
	return args[0], namespace, name
}

func (a *app) policyGet(c *cobra.Command, args []string) error {
	agent := a.agent()
	kind, namespace, name := policyRef(args)
	p, err := agent.Policy(c.Context(), kind, namespace, name)
	if err != nil {
		return err
	}
	return a.show(p, func() error {
		fmt.Fprintf(a.out, "%s %s (%s)\nsubject: %s\nisolates ingress: %v, egress: %v\n", p.Ref.Kind, args[1], place(p.Ref), or(p.Subject), p.IsolatesIngress, p.IsolatesEgress)
		for _, r := range p.Rules {
			peers, ports := "anybody", "every port"
			if r.Peers != nil {
				peers = "peers " + listOr(*r.Peers, "nobody")
			}
			if r.Ports != nil {
				ports = "ports " + listOr(*r.Ports, "none")
			}
			if r.Requests != "" {
				ports += ", only " + r.Requests
			}
			log := ""
			if r.Log != "" {
				log = fmt.Sprintf(", log %q", r.Log)
			}
			fmt.Fprintf(a.out, "%s[%d] line %d: %s %s, %s%s\n", r.Section, r.Index, r.Line, r.Verdict, peers, ports, log)
		}
		return nil
	})
}

func listOr(parts []string, none string) string {
	if len(parts) == 0 {
		return none
	}
	return strings.Join(parts, ", ")
}

func (a *app) policyApply(c *cobra.Command, args []string) error {
	text, name, err := readInput(args[0])
	if err != nil {
		return err
	}
	agent := a.agent()
	change, err := agent.PutPolicy(c.Context(), name, text)
	if err != nil {
		return err
	}
	return a.changed(change, "applied")
}

func (a *app) policyDelete(c *cobra.Command, args []string) error {
	agent := a.agent()
	kind, namespace, name := policyRef(args)
	change, err := agent.DeletePolicy(c.Context(), kind, namespace, name)
	if err != nil {
		return err
	}
	return a.changed(change, "deleted")
}

func (a *app) changed(change gen.PolicyChange, what string) error {
	return a.show(change, func() error {
		for _, p := range change.Policies {
			fmt.Fprintf(a.out, "%s %s %s\n", what, p.Kind, strings.TrimPrefix(p.Namespace+"/"+p.Name, "/"))
		}
		_, err := fmt.Fprintf(a.out, "revision %d\n", change.Revision)
		return err
	})
}

// readInput reads a file, or the standard input for "-".
func readInput(path string) (text []byte, name string, err error) {
	if path == "-" {
		text, err = manifest.ReadAll(os.Stdin, manifest.MaxOfflineBytes)
		return text, "stdin", err
	}
	text, err = manifest.ReadGiven(path, manifest.MaxOfflineBytes)
	return text, path, err
}

// notSelected says how many of the counted pods no policy can select, and why.
func notSelected(snap *folder.Snapshot) string {
	host, ended := 0, 0
	for _, p := range snap.Pods {
		switch {
		case p.Ended():
			ended++
		case p.HostNetwork:
			host++
		}
	}
	var parts []string
	if host > 0 {
		parts = append(parts, spell.Count(host, "pod")+" in the network of the node, which policies see as host or remote-node")
	}
	if ended > 0 {
		parts = append(parts, spell.Count(ended, "pod")+" that ended")
	}
	if parts == nil {
		return ""
	}
	return "no policy selects " + strings.Join(parts, ", and ")
}

// policyValidate reads the paths as the agent would.
func (a *app) policyValidate(in *input, args []string) error {
	if err := workspace.RefuseEmpty(args...); err != nil {
		return err
	}
	snap, problems, err := in.load(args)
	if err != nil {
		return err
	}
	problems = slices.Concat(problems, folder.CheckTests(snap), snap.Gaps, calicoWarning(snap, args[0]))
	answer := gen.Validation{Valid: len(source.Errors(problems)) == 0, Policies: []gen.PolicyRef{}, Problems: []gen.Problem{}}
	for _, id := range slices.Sorted(maps.Keys(snap.Policies)) {
		for _, p := range snap.Policies[id] {
			answer.Policies = append(answer.Policies, gen.PolicyRef{Kind: p.Resource.Kind, Namespace: p.Resource.Namespace, Name: p.Resource.Name, File: p.Resource.File, Line: p.Resource.Line})
			if p.Order != nil { // the others are alternatives of the same selector
				break
			}
		}
	}
	for _, p := range problems {
		answer.Problems = append(answer.Problems, gen.Problem{File: p.File, Line: p.Line, Field: p.Field, Text: p.Text, Warning: p.Warning})
	}
	err = a.show(answer, func() error {
		var evidence strings.Builder
		for _, p := range problems {
			fmt.Fprintln(&evidence, p)
		}
		evidence.WriteString(readSummary(snap))
		wrong := len(source.Errors(problems))
		line := counts(len(answer.Policies), len(snap.Pods), wrong, "problem")
		if n := len(problems) - wrong; n > 0 {
			line += ", " + spell.Count(n, "warning")
		}
		if text := notSelected(snap); text != "" {
			fmt.Fprintln(&evidence, text)
		}
		return a.printResult(line, evidence.String())
	})
	if err == nil && !answer.Valid {
		return errNo
	}
	return err
}
