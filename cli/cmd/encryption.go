package cmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
)

const encryptionPoll = 250 * time.Millisecond

// encryptionTarget is one agent, or those of a cluster.
type encryptionTarget interface {
	// report asks for the state.
	report(context.Context) (encryptionReport, error)
	rotate(context.Context) (gen.Rotation, error)
}

// encryptionReport is the answer of one agent, or of all.
type encryptionReport struct {
	nodes []gen.Encryption // the zero value for an agent that has not answered
	pause time.Duration    // before the next question
	print func() error
}

func (r encryptionReport) encrypted() bool { return !slices.ContainsFunc(r.nodes, notEncrypted) }

func notEncrypted(e gen.Encryption) bool {
	return e.Generation == 0 || len(e.Problems) > 0 ||
		slices.ContainsFunc(e.Peers, func(p gen.EncryptionPeer) bool { return p.State != types.PathEncrypted.String() })
}

// rotated reports whether all agents have only a key of at least this generation.
func (r encryptionReport) rotated(generation int) bool {
	return !slices.ContainsFunc(r.nodes, func(e gen.Encryption) bool { return e.Rotating || e.Generation < generation })
}

func (a *app) encryption() *cobra.Command {
	return group("encryption", "show and rotate the encryption between nodes", a.encryptionStatus(), a.encryptionRotate())
}

func (a *app) encryptionStatus() *cobra.Command {
	var live liveCluster
	var limit time.Duration
	c := &cobra.Command{
		Use:   "status",
		Short: "show whether the paths to other nodes are encrypted",
		Args:  exactArgs(0),
		Long: "The command prints this node's key and a line for each other node. For a cluster, it prints a line for each agent.\n\n" +
			"STATE is encrypted, plain, waiting (for a handshake) or closed (the nodes share no key). " +
			"No packet passes while a path is waiting or closed.\n\n" +
			"The exit code is 0 if all paths are encrypted and there is no problem, and 1 otherwise.",
		Example: "  weir encryption status --live --wait 1m   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			target, err := a.encryptionTarget(&live)
			if err != nil {
				return err
			}

			r, err := awaitEncryption(c.Context(), target, limit, encryptionReport.encrypted)
			if err != nil {
				return err
			}
			if err := r.print(); err != nil {
				return err
			}

			if !r.encrypted() {
				return errNo
			}
			return nil
		},
	}

	c.Flags().DurationVar(&limit, "wait", 0, "wait this long for all paths to be encrypted")
	return live.agentFlags(c)
}

func (a *app) encryptionRotate() *cobra.Command {
	var live liveCluster
	var limit time.Duration
	c := &cobra.Command{
		Use:   "rotate",
		Short: "give all nodes new keys, without losing a packet",
		Args:  exactArgs(0),
		Long: "Run the command once, for any node, and the other nodes follow. Each node keeps its former key until no other node uses it. " +
			"If a node is away, the others keep the key for as long as the setting encryption-grace says. " +
			"The next rotation is refused until then.",
		Example: "  weir encryption rotate --live --wait 5m   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			target, err := a.encryptionTarget(&live)
			if err != nil {
				return err
			}
			begun, err := target.rotate(c.Context())
			if err != nil {
				return err
			}

			text := "has begun; weir encryption status shows its progress"
			if limit > 0 {
				ended := func(r encryptionReport) bool { return r.rotated(begun.Generation) }
				r, err := awaitEncryption(c.Context(), target, limit, ended)
				if err != nil {
					return err
				}
				if !ended(r) {
					return fmt.Errorf("the rotation to generation %d goes on after %s; see weir encryption status", begun.Generation, limit)
				}
				text = "has ended"
			}

			return a.show(begun, func() error {
				_, err := fmt.Fprintf(a.out, "the rotation to generation %d %s\n", begun.Generation, text)
				return err
			})
		},
	}

	c.Flags().DurationVar(&limit, "wait", 0, "wait this long for the former keys to be retired")
	return live.agentFlags(c)
}

func (a *app) encryptionTarget(live *liveCluster) (encryptionTarget, error) {
	wanted, err := live.wanted()
	if wanted {
		return clusterEncryption{a, live}, err
	}
	return agentEncryption{a}, err
}

// awaitEncryption asks once, or until done or the time is over. An agent may be starting meanwhile.
func awaitEncryption(ctx context.Context, target encryptionTarget, limit time.Duration, done func(encryptionReport) bool) (encryptionReport, error) {
	deadline := time.Now().Add(limit)
	for {
		r, err := target.report(ctx)
		final := (err == nil && done(r)) || isLasting(err)
		if final || time.Now().After(deadline) || !wait.Sleep(ctx, r.pause) {
			return r, errors.Join(err, ctx.Err())
		}
	}
}

type agentEncryption struct{ *app }

func (a agentEncryption) rotate(ctx context.Context) (gen.Rotation, error) {
	return a.agent().RotateKeys(ctx)
}

func (a agentEncryption) report(ctx context.Context) (encryptionReport, error) {
	e, err := a.agent().Encryption(ctx)
	return encryptionReport{
		nodes: []gen.Encryption{e},
		pause: encryptionPoll,
		print: func() error { return a.show(e, func() error { return a.printEncryption(e) }) },
	}, err
}

func (a *app) printEncryption(e gen.Encryption) error {
	lines := []string{"mode:       " + e.Mode}
	if e.Leaving {
		lines[0] += "; the WireGuard devices stay until no other node sends to them"
	}
	if e.Generation > 0 {
		lines = append(lines, fmt.Sprintf("public key: %s (generation %d)", e.PublicKey, e.Generation))
	}
	if e.Store != "" {
		lines = append(lines, "keys from:  "+e.Store)
	}
	if e.Rotating {
		lines = append(lines, "rotation:   "+rotationText(e))
	}
	for _, problem := range e.Problems {
		lines = append(lines, "problem:    "+problem)
	}

	for _, line := range lines {
		if _, err := fmt.Fprintln(a.out, printable(line)); err != nil {
			return err
		}
	}

	var rows [][]string
	for _, p := range e.Peers {
		rows = append(rows, []string{
			p.Node, p.State, generationText(p.Generation), or(p.Endpoint),
			handshakeAge(p.LastHandshake), fmt.Sprint(p.Received), fmt.Sprint(p.Sent), or(p.Problem),
		})
	}
	if len(rows) == 0 {
		return nil
	}
	return a.rows("NODE STATE GENERATION ENDPOINT HANDSHAKE RECEIVED SENT PROBLEM", rows)
}

func rotationText(e gen.Encryption) string {
	const named = 3
	switch n := len(e.WaitsFor); {
	case n == 0:
		return "about to end"
	case n > named:
		return "waits for " + spell.Count(n, "node") + ", such as " + strings.Join(e.WaitsFor[:named], ", ")
	}
	return "waits for " + strings.Join(e.WaitsFor, ", ")
}

func generationText(generation int) string {
	if generation == 0 {
		return "-"
	}
	return fmt.Sprint(generation)
}

func handshakeAge(at time.Time) string {
	if at.IsZero() {
		return "-"
	}
	return age(time.Since(at))
}
