package server

import (
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/target"
)

// indexed is an Agent that shares its identities.
type indexed interface{ Index() *policy.Index }

// withDestination also judges a destination on another node, by the policies of this one. A
// packet that is denied at egress never gets there, so no flow has that verdict.
func (s *Server) withDestination(a target.Answer) explain.Explanation {
	q := a.Explanation.Question
	agent, ok := s.Agent.(indexed)
	_, isPod := a.To.Labels.Get(labels.SourceK8s, labels.KeyPodNamespace)
	if !ok || !isPod || q.To.Policy != nil || q.From.Policy == nil {
		return a.Explanation
	}
	subject := policy.Subject{Identity: q.To.Identity, Labels: a.To.Labels, NamedPorts: a.To.Ports, Cluster: q.From.Policy.Subject.Cluster}
	q.To.Policy = policy.Resolve(subject, q.Policies, q.From.Policy.Mode, func(policytypes.RuleRef) policytypes.RuleID { return 0 })
	q.Policies = nil // no search for changes
	return explain.Explain(agent.Index(), q)
}
