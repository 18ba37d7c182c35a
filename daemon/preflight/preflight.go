package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Node holds the settings of the agent that the checks need.
type Node struct {
	BPFRoot, RunDir, StateDir, DataDir, Socket string

	CgroupRoot string                    // empty: no socket hooks
	Pools      []upkeep.Pool             // empty: not known yet
	Services   []netip.Prefix            // of cluster IPs
	MTU        int                       // of pods, in bytes; 0: that of the uplinks
	Listen     map[string]netip.AddrPort // TCP addresses by setting; invalid: off
	OtherCNI   func() (string, error)    // returns the CNI configuration that wins over Weir's, or ""

	Nftables, Tunnel, Kubernetes, AllowOverlap, AcceptForward bool

	TunnelPort       uint16
	NeedsLooseFilter bool // replies to other nodes take the tunnel, although the requests have not

	Encryption bool // between nodes
	Chained    bool // another plugin connects the pods
}

// Result is the outcome of one check.
type Result struct {
	Name     string
	Seen     string // a short description of the host, shown if there are no problems
	Problems []health.Warning
}

func (r *Result) fail(text, next string) { r.add(health.BreaksPods, text, next) }
func (r *Result) warn(text, next string) { r.add(health.BreaksNothing, text, next) }

func (r *Result) add(breaks health.Breaks, text, next string) {
	r.Problems = append(r.Problems, health.Warning{Subject: text, Breaks: breaks, Text: text, Next: next})
}

type check struct {
	name string
	run  func(context.Context, *Result) error
}

func run(ctx context.Context, checks []check) (results []Result) {
	for _, c := range checks {
		r := Result{Name: c.name}
		if err := c.run(ctx, &r); err != nil {
			r.warn(fmt.Sprintf("the check of %s did not finish: %v", c.name, err), "remove the cause, then run weir-agent preflight as root")
		}
		results = append(results, r)
	}
	return results
}

// Check runs all checks in the network namespace of the calling thread. It needs root.
func (n Node) Check(ctx context.Context) []Result {
	if n.Chained {
		return run(ctx, append([]check{{"kernel", kernel}, {"mounts", n.mounts}, {"ports", n.ports}}, n.watched()...))
	}
	checks := []check{
		{"kernel", kernel}, {"mounts", n.mounts}, {"MTU", n.mtu}, {"forwarding", n.forwarding}, {"packet filter", n.packetFilter},
		{"other CNI", n.otherCNI}, {"prefixes", n.prefixes}, {"ports", n.ports}, {"processes", processes},
	}
	if n.Tunnel {
		checks = append(checks, check{"tunnel", n.tunnel})
	}
	if n.Encryption {
		checks = append(checks, check{"WireGuard", wireGuard})
	}
	return run(ctx, append(checks, n.host("/").checks()...))
}

// watched returns the checks that a running agent repeats.
func (n Node) watched() []check {
	if n.Chained {
		return []check{{"bridge", bridgeNetfilter}}
	}
	return n.host("/").checks()
}

const codeHost = "host-software"

// Watch keeps the warnings about the host's other software current, until ctx ends. It
// checks every five minutes, and every half minute while there is a warning. It also names the
// limits of an older kernel.
func (n Node) Watch(ctx context.Context, warnings *health.Registry) error {
	warnings.Replace(codeOldKernel, kernelLimits()...)
	for {
		var problems []health.Warning
		for _, r := range run(ctx, n.watched()) {
			problems = append(problems, r.Problems...)
		}
		warnings.Replace(codeHost, problems...)
		pause := 5 * time.Minute
		if len(problems) > 0 {
			pause = 30 * time.Second
		}
		if !wait.Sleep(ctx, pause) {
			return nil
		}
	}
}
