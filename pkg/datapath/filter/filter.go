package filter

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/internal/linux/nft"
	"github.com/weirnet/weir/internal/linux/xtables"
)

// timeout bounds one look or change.
const timeout = 5 * time.Second

// comment marks our rules.
const comment = "weir:accept-forward"

// Chain is a chain that sees forwarded packets.
type Chain struct {
	Tool   string // that shows and changes it: nft, or an iptables
	Family string // ip, ip6 or inet
	Table  string // of nft
	Name   string
	// Drops says how the chain drops packets that no rule accepts: "policy" or "last
	// rule".
	Drops string

	// kubeProxy is the last rule that leads to kube-proxy's checks before the chain's end; zero: there is none.
	// Weir's rules belong right after it.
	kubeProxy position
}

// position is the place of a rule in its chain.
type position struct {
	number int    // the first rule has 1
	handle uint64 // of nft
}

func (c Chain) String() string {
	if c.nft() {
		return fmt.Sprintf("nft chain %s %s %s", c.Family, c.Table, c.Name)
	}
	return c.Tool + " chain " + c.Name
}

func (c Chain) nft() bool { return c.Table != "" }

// Writable reports whether this process can change the chain. For iptables-legacy, it needs that program.
func (c Chain) Writable() bool {
	if c.nft() {
		return true
	}
	_, err := exec.LookPath(c.Tool)
	return err == nil
}

// sees tells whether packets of the prefix's family go through the chain.
func (c Chain) sees(p netip.Prefix) bool {
	return c.Family == "inet" || c.Family == familyOf(p)
}

func familyOf(p netip.Prefix) string {
	if p.Addr().Is6() {
		return "ip6"
	}
	return "ip"
}

// Rule accepts packets from or to a prefix, or a device.
type Rule struct {
	Chain  Chain
	Prefix netip.Prefix
	To     bool   // packets to the prefix, else from it
	Device string // in place of the prefix

	NodePorts bool // in place of both: the packets between outside clients and the backends of Services

	at        position // of a rule that is there
	unreached bool     // it stands behind a rule that drops all packets
}

// early reports whether a rule that is there takes packets away from kube-proxy's checks.
func (r Rule) early() bool { return r.at.number < r.Chain.kubeProxy.number }

// Command is the command that inserts the rule, for people.
func (r Rule) Command() string { return strings.Join(r.insert(""), " ") }

// insert is the command that puts the rule at its place in its chain. Only iptables gets the comment.
func (r Rule) insert(comment string) []string {
	place := []string{"-I", r.Chain.Name}
	followsKubeProxy := r.Chain.kubeProxy.number > 0
	if followsKubeProxy {
		place = append(place, strconv.Itoa(r.Chain.kubeProxy.number+1))
	}

	if !r.Chain.nft() {
		return slices.Concat([]string{r.Chain.Tool, "-w", "2"}, place, r.match(comment))
	}
	if tool := r.Chain.iptablesNft(); tool != "" && (followsKubeProxy || r.NodePorts) { // see acceptMark
		return slices.Concat([]string{tool}, place, r.match(comment))
	}
	field, deviceField := "saddr", "iifname"
	if r.To {
		field, deviceField = "daddr", "oifname"
	}
	command := []string{r.Chain.Tool, "insert", "rule", r.Chain.Family, r.Chain.Table, r.Chain.Name}
	if r.NodePorts {
		return append(command, fmt.Sprintf("meta mark and %#x == %#x accept", markMask, translatedMark))
	}
	if r.Device != "" {
		return append(command, deviceField, r.Device, "accept")
	}
	return append(command, familyOf(r.Prefix), field, r.Prefix.String(), "accept")
}

// add puts the rule at its place in its chain, as one of ours.
func (r Rule) add(ctx context.Context) error {
	if r.Chain.nft() && r.NodePorts {
		return r.Chain.acceptMark(ctx)
	}
	if r.Chain.nft() {
		return nft.Commit(ctx, r.insertNft)
	}
	return run(ctx, r.insert(comment))
}

// remove takes a rule of ours away.
func (r Rule) remove(ctx context.Context) error {
	if r.Chain.nft() {
		return nft.Commit(ctx, func(b *nft.Batch) { b.Delete(r.Chain.inKernel(), r.at.handle) })
	}
	return run(ctx, append([]string{r.Chain.Tool, "-w", "2", "-D", r.Chain.Name}, r.match(comment)...))
}

// match is the rule in the words of iptables.
func (r Rule) match(comment string) []string {
	side, deviceSide := "-s", "-i"
	if r.To {
		side, deviceSide = "-d", "-o"
	}
	out := []string{side, r.Prefix.String()}
	if r.Device != "" {
		out = []string{deviceSide, r.Device}
	}
	if r.NodePorts {
		out = []string{"-m", "mark", "--mark", markText}
	}
	if comment != "" {
		out = append(out, "-m", "comment", "--comment", comment)
	}
	return append(out, "-j", "ACCEPT")
}

// same tells whether two rules say the same in the same chain.
func (r Rule) same(o Rule) bool {
	return r.Prefix == o.Prefix && r.Device == o.Device && r.NodePorts == o.NodePorts && r.To == o.To && r.Chain.Tool == o.Chain.Tool && r.Chain.Family == o.Chain.Family && r.Chain.Table == o.Chain.Table && r.Chain.Name == o.Chain.Name
}

// State is what Look found.
type State struct {
	// Missing lists the rules that are needed so that packets from and to the pools pass.
	// It ignores Weir's own rules, which are in Ours.
	Missing []Rule
	Ours    []Rule // Weir's rules, in any chain that sees forwarded packets
	// Unseen says which part of the packet filter could not be read, and why; empty:
	// everything was read.
	Unseen string

	dropping []seen // the chains that drop by default and see packets of a pool
}

// Through returns the state in which all packets from and to a device must pass too.
func (s State) Through(device string) State {
	s.Missing = slices.Clone(s.Missing)
	for _, c := range s.dropping {
		for _, to := range []bool{false, true} {
			if !c.accepts.everything && !slices.Contains(c.accepts.devices, Rule{Device: device, To: to}) {
				s.Missing = append(s.Missing, Rule{Chain: c.chain, Device: device, To: to})
			}
		}
	}
	return s
}

// Lacking returns the missing rules that Weir has not inserted either.
func (s State) Lacking() []Rule {
	return without(s.Missing, slices.DeleteFunc(slices.Clone(s.Ours), func(r Rule) bool { return r.unreached }))
}

func without(rules, others []Rule) []Rule {
	return slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool { return slices.ContainsFunc(others, r.same) })
}

// Legacy reports whether the kernel has a table of iptables-legacy that can drop packets.
func Legacy() bool {
	for _, f := range xtables.Families {
		for _, name := range droppingLegacyTables {
			if present, _ := f.Has(name); present { // Look reports the error
				return true
			}
		}
	}
	return false
}

// Keep inserts the missing rules, moves those that stand before kube-proxy's checks, and removes rules of
// Weir that are no longer needed. It returns the inserted rules, without the moved ones. It leaves
// out the chains that are not Writable.
func Keep(ctx context.Context, s State) ([]Rule, error) {
	placed := slices.DeleteFunc(slices.Clone(s.Ours), func(r Rule) bool { return r.early() || r.unreached })

	// Insertions come first: a rule that moves leaves no gap, and a removal would change the numbers.
	var failed []Rule
	var errs []error
	for _, r := range without(s.Missing, placed) {
		if !r.Chain.Writable() {
			failed = append(failed, r)
		} else if err := r.add(ctx); err != nil {
			failed = append(failed, r)
			errs = append(errs, err)
		}
	}

	for _, r := range without(s.Ours, failed) {
		if r.early() || !slices.ContainsFunc(s.Missing, r.same) {
			errs = append(errs, r.remove(ctx))
		}
	}
	return without(s.Lacking(), failed), errors.Join(errs...)
}

// Withdraw removes all rules of Weir.
func Withdraw(ctx context.Context, s State) error {
	var errs []error
	for _, r := range s.Ours {
		errs = append(errs, r.remove(ctx))
	}
	return errors.Join(errs...)
}

func run(ctx context.Context, command []string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err := exec.CommandContext(ctx, command[0], command[1:]...).Output(); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(command, " "), explain(err))
	}
	return nil
}

// explain adds the first line that the tool wrote to standard error.
func explain(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		if line, _, _ := strings.Cut(strings.TrimSpace(string(exit.Stderr)), "\n"); line != "" {
			return fmt.Errorf("%w: %s", err, line)
		}
	}
	return err
}
