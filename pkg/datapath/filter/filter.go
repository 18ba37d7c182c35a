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

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/xtables"
)

// timeout bounds one look or change.
const timeout = 5 * time.Second

const firewalldTable = "firewalld"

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

	base   string // the chain on the hook, which is this one or leads to it
	owned  bool   // only the program that has made its table can change it
	shared bool   // other chains lead to it too

	// Weir's rules belong between these rules of other programs.
	after  position // zero: at the beginning
	before int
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

// Writable reports whether this process can put its rules into the chain.
func (c Chain) Writable() bool { return c.Obstacle() == "" }

// Obstacle returns a clause that says why the chain is not Writable; empty: it is.
func (c Chain) Obstacle() string {
	switch {
	case c.owned:
		return "another program owns its table"
	case c.shared:
		return "it may also judge packets that are not forwarded"
	case c.nft():
		return ""
	}

	if _, err := exec.LookPath(c.Tool); err != nil {
		return "the agent has no " + c.Tool
	}
	return ""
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

	Clients Clients // in place of both; a single kind

	at position // of a rule that is there
}

// early reports whether a rule that is there takes packets away from the rules of other programs.
func (r Rule) early() bool { return r.at.number < r.Chain.after.number }

// late reports whether a rule that is there stands behind its chain's default.
func (r Rule) late() bool { return r.at.number > r.Chain.before }

// Subject names the packets that the rule accepts.
func (r Rule) Subject() string {
	side := "from "
	if r.To {
		side = "to "
	}

	switch {
	case r.Clients != 0:
		return "of node ports"
	case r.Device != "":
		return side + r.Device
	}
	return side + r.Prefix.String()
}

// ByChain groups rules by their chains, in the order of the first ones.
func ByChain(rules []Rule) (groups [][]Rule) {
	for _, r := range rules {
		if i := slices.IndexFunc(groups, func(g []Rule) bool { return g[0].Chain == r.Chain }); i >= 0 {
			groups[i] = append(groups[i], r)
		} else {
			groups = append(groups, []Rule{r})
		}
	}
	return groups
}

// Remedy tells people how to do without rules that one chain lacks, and that Weir cannot write.
func Remedy(lacking []Rule) string {
	var commands, subjects []string
	for _, r := range lacking {
		commands = append(commands, strings.Join(r.insert(""), " "))
		subjects = append(subjects, r.Subject())
	}

	switch c := lacking[0].Chain; {
	case c.owned && c.Table == firewalldTable:
		return "set NftablesTableOwner=no in /etc/firewalld/firewalld.conf and restart firewalld, or add the pod network to the zone trusted"
	case c.nft() || c.shared:
		return "let the firewall accept forwarded packets " + strings.Join(slices.Compact(subjects), ", ")
	}
	return strings.Join(commands, "; ") + " (on the host, whose firewall must also keep them across boots)"
}

// insert is the command of iptables that puts the rule at its place in its chain.
func (r Rule) insert(comment string) []string {
	return append([]string{r.Chain.Tool, "-w", "2", "-I", r.Chain.Name, strconv.Itoa(r.Chain.after.number + 1)}, r.match(comment)...)
}

// add puts the rule at its place in its chain, as one of ours.
func (r Rule) add(ctx context.Context) error {
	if r.Chain.nft() && r.Clients != 0 {
		return r.Chain.acceptClients(ctx, r.Clients.match())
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
	if r.Clients != 0 {
		out = slices.Clone(r.Clients.match().words)
	}
	if comment != "" {
		out = append(out, "-m", "comment", "--comment", comment)
	}
	return append(out, "-j", "ACCEPT")
}

// same tells whether two rules say the same in the same chain.
func (r Rule) same(o Rule) bool {
	return r.Prefix == o.Prefix && r.Device == o.Device && r.Clients == o.Clients && r.To == o.To && r.Chain.Tool == o.Chain.Tool && r.Chain.Family == o.Chain.Family && r.Chain.Table == o.Chain.Table && r.Chain.Name == o.Chain.Name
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
	return without(s.Missing, slices.DeleteFunc(slices.Clone(s.Ours), Rule.late))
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

// Keep inserts the missing rules, moves those that are not at their place, and removes rules of
// Weir that are no longer needed. It returns the inserted rules, without those that it has moved back in their chain.
// It leaves out the chains that are not Writable.
func Keep(ctx context.Context, s State) ([]Rule, error) {
	wanted := slices.DeleteFunc(slices.Clone(s.Missing), func(r Rule) bool { return !r.Chain.Writable() })
	placed := slices.DeleteFunc(slices.Clone(s.Ours), func(r Rule) bool { return r.early() || r.late() })

	// Insertions come first: a rule that moves leaves no gap, and a removal would change the numbers.
	failed := without(s.Missing, wanted)
	var errs []error
	for _, r := range without(wanted, placed) {
		if err := r.add(ctx); err != nil {
			failed = append(failed, r)
			errs = append(errs, err)
		}
	}

	// In iptables-legacy, a late rule stays while it is wanted, because that tool would remove the first of two equal rules.
	if len(errs) == 0 {
		for _, r := range s.Ours {
			isReplaced := r.early() || (r.late() && r.Chain.nft())
			if isReplaced || !slices.ContainsFunc(wanted, r.same) {
				errs = append(errs, r.remove(ctx))
			}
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
