package hostpolicy

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Codes of the warnings.
const (
	codeOff     = "host-policy-off"
	codeAudit   = "host-policy-audit"
	codeLabels  = "host-policy-labels"
	codeFailing = "host-policy"
)

const unsupported = "the kernel has no netfilter programs"

func isHostPolicy(p *types.Policy) bool { return p.Nodes }

// WhyOff returns why the settings let no host policy take effect, and the next step. Both are empty if the mode is on.
func (s Settings) WhyOff() (cause, next string) {
	switch {
	case s.Mode.On():
		return "", ""
	case s.Chained:
		return "Weir cannot enforce host policies in chained mode", "use the firewall of your nodes or of your network plugin instead"
	}
	return "host policy is off", "start the agent with --host-policy=audit (in the chart: hostPolicy=audit), and later with enforce"
}

// warnOff names the host policies that could not be refused: those of files, and those stored before the mode became off.
func (e *Enforcer) warnOff(old, now []*types.Policy, _ uint64) {
	if !slices.ContainsFunc(old, isHostPolicy) && !slices.ContainsFunc(now, isHostPolicy) {
		return
	}
	cause, next := e.WhyOff()
	if e.Unsupported && !e.Chained {
		cause, next = unsupported, "boot Linux 6.4 or later with CONFIG_NETFILTER_BPF_LINK, and set --host-policy"
	}
	var warnings []health.Warning
	_, policies := e.Policies.Policies()
	for _, p := range policies {
		if p.Nodes {
			warnings = append(warnings, health.Warning{Subject: p.Resource.String(), Breaks: health.BreaksEnforcement,
				Text: fmt.Sprintf("%s has a nodeSelector; it is stored but not enforced, because %s", p.Resource, cause),
				Next: next})
		}
	}
	e.Warnings.Replace(codeOff, warnings...)
}

// warn tells the state after an update, and asks for another one if that state must not last.
func (e *Enforcer) warn(unsaved error) {
	const watch = "weir monitor --type audit shows the connections that it would deny"
	switch {
	case !e.flags.Audit:
		e.Warnings.Clear(codeAudit, "")
	case e.Mode == Audit:
		e.Warnings.Set(health.Warning{Code: codeAudit, Text: "the host policy denies nothing, because the agent runs with --host-policy=audit", Next: watch})
	default:
		e.Warnings.Set(health.Warning{Code: codeAudit, Next: watch,
			Text: "the node's first host policy denies nothing until " + e.record.GraceEnds.UTC().Format(time.RFC3339) + " (--host-policy-grace)"})
	}
	if _, policies := e.Policies.Policies(); e.record.Labels == nil && slices.ContainsFunc(policies, namesNodeLabel) {
		e.Warnings.Set(health.Warning{Code: codeLabels, Breaks: health.BreaksEnforcement, Next: "add the Node object, or correct --node-name",
			Text: fmt.Sprintf("a host policy selects nodes by their labels, but there is no Node object %s, so this node has none", e.Node)})
	} else {
		e.Warnings.Clear(codeLabels, "")
	}
	effect := "the node is open, although a host policy may select it"
	if e.flags.On || e.restored {
		effect = "the node keeps its present host policy, even if policies are changed or deleted"
	}
	e.tell("policy", effect, "remove the cause; the agent tries again by itself", e.failure)
	e.tell("record", "the host policy may differ after a restart", "free space in or repair the directory "+e.DataDir, unsaved)
	if e.failure != nil || unsaved != nil || !e.unselected.IsZero() || e.flags.On && !e.record.GraceOver {
		wait.Signal(e.again)
	}
}

func namesNodeLabel(p *types.Policy) bool {
	return p.Nodes && slices.ContainsFunc(p.Subject.Requirements(), func(r labels.Requirement) bool { return r.Source == labels.SourceNode })
}

func (e *Enforcer) tell(subject, effect, next string, err error) {
	if err == nil {
		e.Warnings.Clear(codeFailing, subject)
		return
	}
	e.Warnings.Set(health.Warning{Code: codeFailing, Subject: subject, Breaks: health.BreaksEnforcement, Text: effect + ": " + err.Error(), Next: next})
}
