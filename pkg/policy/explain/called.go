package explain

import "github.com/weirnet/weir/pkg/policy/types"

// DeniesByDefault reports whether Weir denies a connection only because no rule allows it. It is false for nil.
func (j *Judgement) DeniesByDefault() bool {
	return j != nil && j.Verdict == types.Deny && !j.closed() && j.Rule.Ref.Engine == "" &&
		j.Rule.Entry.Precedence.Class() == types.ClassDefault
}

// WithCalledAddress returns the explanation of a call that reaches its backend through a load balancer, an external IP
// or a node port. If only the default denies the backend, a rule that allows the called address decides in its place.
func (e Explanation) WithCalledAddress(atAddress *Judgement) Explanation {
	if !e.Egress.DeniesByDefault() || atAddress == nil || atAddress.Rule.Entry.Verdict != types.Allow {
		return e
	}

	e.Egress, e.Verdict = atAddress, types.Allow
	for _, j := range e.judgements() {
		if j.Verdict == types.Deny {
			e.Verdict = types.Deny
		}
	}
	return e
}
