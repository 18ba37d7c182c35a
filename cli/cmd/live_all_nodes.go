package cmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/util/spell"
)

// nodeAnswer is what a command has printed for one node. Its JSON has one of result, notFound and problem.
type nodeAnswer struct {
	Node     string          `json:"node"`
	Result   json.RawMessage `json:"result,omitempty"`
	NotFound bool            `json:"notFound,omitempty"`
	Problem  string          `json:"problem,omitempty"`

	out, errOut bytes.Buffer
	err         error
}

// runOnAllNodes prints the answer of each node under its name, or all as one JSON list.
func (n *nodeCommand) runOnAllNodes(c *cobra.Command) error {
	answers, err := n.askAllNodes(c.Context())
	if err != nil {
		return err
	}

	for _, answer := range answers {
		// The other nodes would only repeat these errors.
		if errors.As(answer.err, new(usageError)) || kubeclient.IsForbidden(answer.err) {
			return answer.err
		}
		answer.classify(n.access)
	}

	for _, answer := range answers {
		for line := range strings.Lines(answer.errOut.String()) {
			_, _ = fmt.Fprintf(n.errOut, "%s: %s", answer.Node, line)
		}
	}
	if err := n.show(answers, func() error { return n.printNodeAnswers(answers) }); err != nil {
		return err
	}
	return outcomeOfNodes(answers)
}

// askAllNodes returns an answer for each node, also for one without an agent.
func (n *nodeCommand) askAllNodes(ctx context.Context) ([]*nodeAnswer, error) {
	kube, pods, err := n.live.agents(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := n.live.nodesToAsk(ctx, kube, pods)
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		return nil, errors.New("the cluster lists no node; see kubectl get nodes, or give --node NAME")
	}

	var answers []*nodeAnswer
	var calls errgroup.Group
	calls.SetLimit(livecluster.ExecsAtOnce)
	for _, node := range nodes {
		answer := &nodeAnswer{Node: node.Name}
		answers = append(answers, answer)
		calls.Go(func() error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			answer.record(ctx, newRemoteAgent(ctx, kube, pods, node.Name), n.args)
			return ctx.Err()
		})
	}
	return answers, calls.Wait()
}

// record runs a command line on the node. Commands keep their flags and their output in their app, so each node gets
// an app and commands of its own.
func (answer *nodeAnswer) record(ctx context.Context, agent *remoteAgent, args []string) {
	a := &app{out: &answer.out, errOut: &answer.errOut, remote: agent}
	root := a.root()
	root.PersistentPreRunE = nil // the first run has checked the flags, and owns the terminal
	root.SetArgs(args)
	root.SetOut(a.out)
	root.SetErr(a.errOut)
	answer.err = agent.explain(root.ExecuteContext(ctx))
}

// classify fills in the exported fields.
func (answer *nodeAnswer) classify(access nodeAccess) {
	saidNo := errors.Is(answer.err, errNo)
	switch {
	case access == searches && (saidNo || v1.CodeOf(answer.err) == v1.CodeNotFound):
		answer.NotFound = true
	case answer.err != nil && !saidNo:
		answer.Problem = printable(answer.err.Error())
	default:
		answer.Result = answer.out.Bytes()
	}
}

func (a *app) printNodeAnswers(answers []*nodeAnswer) error {
	const named = 5

	var text strings.Builder
	var lacking []string
	for _, answer := range answers {
		switch {
		case answer.NotFound:
			lacking = append(lacking, answer.Node)
		case answer.Problem != "":
			fmt.Fprintf(&text, "== %s: %s\n", answer.Node, answer.Problem)
		default:
			fmt.Fprintf(&text, "== %s\n%s", answer.Node, answer.out.Bytes())
		}
	}
	if len(lacking) > 0 {
		fmt.Fprintf(&text, "== not found on %s\n", spell.FirstFew(lacking, named))
	}

	_, err := fmt.Fprint(a.out, text.String())
	return err
}

// outcomeOfNodes returns the error for the highest exit code. An object that some node has counts as found.
func outcomeOfNodes(answers []*nodeAnswer) error {
	var failed []string
	var saidNo error
	for _, answer := range answers {
		if answer.Problem != "" {
			failed = append(failed, answer.Node)
		} else if !answer.NotFound && answer.err != nil {
			saidNo = answer.err
		}
	}

	if len(failed) > 0 {
		return fmt.Errorf("no result from %s; the output has the reason for each node", strings.Join(failed, ", "))
	}
	if !slices.ContainsFunc(answers, func(answer *nodeAnswer) bool { return !answer.NotFound }) {
		return answers[0].err
	}
	return saidNo
}
