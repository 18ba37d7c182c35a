package cmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/types"
)

// clusterEncryption asks all agents through the API server.
type clusterEncryption struct {
	*app
	live *liveCluster
}

// nodeEncryption is the answer of one agent, or why there is none.
type nodeEncryption struct {
	Node       string         `json:"node"`
	Encryption gen.Encryption `json:"encryption,omitzero"`
	Problem    string         `json:"problem,omitempty"`
}

// isLasting reports whether asking again cannot help.
func isLasting(err error) bool {
	return kubeclient.IsForbidden(err) || slices.Contains([]v1.Code{v1.CodePermission, v1.CodeNotFound}, v1.CodeOf(err))
}

func (c clusterEncryption) report(ctx context.Context) (encryptionReport, error) {
	r := encryptionReport{pause: liveStatusPoll}
	kube, pods, err := c.live.agents(ctx)
	if err != nil {
		return r, err
	}

	names := slices.Sorted(maps.Keys(pods.Agents))
	answers := make([]nodeEncryption, len(names))
	var calls errgroup.Group
	calls.SetLimit(livecluster.ExecsAtOnce)
	for i, name := range names {
		calls.Go(func() error {
			answers[i].Node = name
			text, err := kube.Run(ctx, pods.Agents[name], "encryption", "status", "--output=json")

			// A plain path also changes the exit code, so only the text shows whether there is an answer.
			if json.Unmarshal(text, &answers[i].Encryption) != nil || answers[i].Encryption.Mode == "" {
				answers[i].Problem = printable(cmp.Or(err, errors.New("its agent printed no state")).Error())
			}

			if kubeclient.IsForbidden(err) {
				return err
			}
			return ctx.Err()
		})
	}
	err = calls.Wait()

	for _, answer := range answers {
		r.nodes = append(r.nodes, answer.Encryption)
	}
	r.print = func() error { return c.show(answers, func() error { return c.printAgents(answers) }) }
	return r, err
}

func (c clusterEncryption) printAgents(answers []nodeEncryption) error {
	var rows [][]string
	for _, answer := range answers {
		e := answer.Encryption
		encrypted := 0
		problems := append([]string{answer.Problem}, e.Problems...)
		for _, p := range e.Peers {
			if p.State == types.PathEncrypted.String() {
				encrypted++
			} else {
				problems = append(problems, fmt.Sprintf("the path to %s is %s: %s", p.Node, p.State, p.Problem))
			}
		}

		rotation := "-"
		if e.Rotating {
			rotation = rotationText(e)
		}

		paths := fmt.Sprintf("%d of %d", encrypted, len(e.Peers))
		rows = append(rows, []string{answer.Node, or(e.Mode), generationText(e.Generation), paths, rotation, or(cmp.Or(problems...))})
	}
	return c.rows("NODE MODE GENERATION ENCRYPTED ROTATION PROBLEM", rows)
}

// rotate asks the first agent that is ready.
func (c clusterEncryption) rotate(ctx context.Context) (begun gen.Rotation, _ error) {
	kube, pods, err := c.live.agents(ctx)
	if err != nil {
		return begun, err
	}

	for _, name := range slices.Sorted(maps.Keys(pods.Agents)) {
		if pod := pods.Agents[name]; pod.Ready {
			text, err := kube.Run(ctx, pod, "encryption", "rotate", "--output=json")
			if err == nil {
				err = json.Unmarshal(text, &begun)
			}
			return begun, err
		}
	}
	return begun, errors.New("no agent is ready; see weir status")
}
