package proxy

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// The codes of the warnings.
const (
	CodeProxy   = "proxy"
	CodeProblem = "proxy-problem"
)

// problemStands is the time for which a warning outlasts the last event of its kind.
const problemStands = 5 * time.Minute

func (m *Manager) warn(failure error) {
	switch {
	case failure == nil:
		m.cfg.Warnings.Clear(CodeProxy, "")
	case errors.Is(failure, ErrRejected):
		m.cfg.Warnings.Set(health.Warning{Code: CodeProxy, Breaks: health.BreaksEnforcement,
			Text: fmt.Sprintf("endpoints with new HTTP or DNS rules keep their former policies: %v", failure),
			Next: "run weir-proxy and weir-agent from the same release, or remove the rule"})
	default:
		m.cfg.Warnings.Set(health.Warning{Code: CodeProxy, Breaks: health.BreaksPods,
			Text: fmt.Sprintf("connections under HTTP and DNS rules may be refused: %v", failure),
			Next: "read the proxy's log; one that hangs is replaced within a minute"})
	}
}

// problemTexts has no entry for the problems that any client can cause and that harm nobody else.
var problemTexts = map[wire.Problem]struct{ text, next string }{
	wire.LogLost:        {"access records were lost", "give the agent more CPU"},
	wire.OutOfMemory:    {"HTTP connections were closed at the proxy's memory limit", "find the busiest client with: weir observe; or raise the proxy's GOMEMLIMIT"},
	wire.DrainCut:       {"requests or tunnels were cut because they outlasted the former proxy", "let their clients reconnect; see https://weirnet.github.io/weir/l7/#when-something-stops"},
	wire.UnknownFlow:    {"flows were closed because the kernel had evicted their rows", "if this goes on, raise conntrack-entries and reboot the node"},
	wire.UnknownSet:     {"requests were refused because their rules had not reached the proxy", "if this goes on, restart the agent"},
	wire.StateUnsaved:   {"the proxy could not save its state, which its restart or upgrade needs", "free space in run-dir; the proxy's log names the file"},
	wire.NamesLate:      {"DNS answers were released before their addresses were allowed", "give the agent more CPU"},
	wire.NamesFull:      {"addresses of DNS names stayed closed or were closed early because of a limit", "use narrower patterns in toFQDNs"},
	wire.NamesUntrusted: {"DNS answers allowed nothing because their server is not trusted", "name the server in the DNS rule, and check the settings dns-servers and dns-namespaces"},
}

// problemBreaks has the problems that have certainly cut allowed traffic.
var problemBreaks = map[wire.Problem]health.Breaks{
	wire.OutOfMemory: health.BreaksPods, wire.UnknownFlow: health.BreaksPods, wire.UnknownSet: health.BreaksPods, wire.NamesFull: health.BreaksPods,
}

// warningOf returns false for a problem that is worth no warning.
func warningOf(problem wire.Problem, count uint64) (health.Warning, bool) {
	says := problemTexts[problem]
	w := health.Warning{Code: CodeProblem, Subject: string(problem), Breaks: problemBreaks[problem], Text: says.text, Next: says.next}

	switch limit, known := wire.Limits[problem]; {
	case known:
		w.Text, w.Next = limit.Effect, limit.Next
		if limit.Shared {
			w.Breaks = health.BreaksPods
		}
	case strings.HasPrefix(string(problem), wire.LimitPrefix): // of a newer proxy
		w.Text = fmt.Sprintf("the proxy has reached %q", problem)
		w.Next = "see https://weirnet.github.io/weir/l7/#limits"
	case says.text == "":
		return w, false
	}

	w.Text += fmt.Sprintf(" (%d since the proxy started)", count)
	return w, true
}

// problemWarnings turns the growing counters of one proxy into warnings.
type problemWarnings struct {
	warnings *health.Registry
	counts   map[wire.Problem]uint64
	timers   map[wire.Problem]*time.Timer
}

func (p *problemWarnings) note(status *wire.Status) {
	if status.AcceptsAtOnce != "" {
		p.warnings.Set(health.Warning{Code: CodeProblem, Subject: "accepts-at-once", Next: "give weir-proxy the capability NET_RAW, and restart it",
			Text: "under HTTP, DNS and TLS rules a dead server seems to accept connections, so clients may not fail over: " + status.AcceptsAtOnce})
	}
	counts := status.Problems
	if p.timers == nil {
		p.timers = map[wire.Problem]*time.Timer{}
	}
	for problem, count := range counts {
		warning, warns := warningOf(problem, count)
		if !warns || count <= p.counts[problem] {
			continue
		}
		if t := p.timers[problem]; t != nil {
			t.Stop()
		}
		p.warnings.Set(warning)
		p.timers[problem] = time.AfterFunc(problemStands, func() { p.warnings.Clear(CodeProblem, string(problem)) })
	}
	p.counts = counts
}

func (p *problemWarnings) clear() {
	for _, t := range p.timers {
		t.Stop()
	}
	p.warnings.Replace(CodeProblem)
}
