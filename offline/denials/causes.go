package denials

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/warnings"
)

// sharedCause is that of a message which many calls can have.
type sharedCause struct{ problem, advice string }

var (
	unnamedAddress = sharedCause{
		"the rules have these IP addresses, because Weir saw no DNS lookup for them",
		"if these hosts have names, restart the client and suggest again",
	}
	keptAddress = sharedCause{
		"these calls have a rule, which needs a new lookup of the name",
		"restart a client that keeps addresses, as nginx does",
	}
	unknownPolicies = sharedCause{
		"without the policies, only recorded denials are known, so these servers may deny the connection next",
		"give --live or --into",
	}
	unknownPeerPolicies = sharedCause{
		"the policies of other clusters are not known here, so these servers may deny the connection next",
		"suggest there too",
	}
	acrossBorder = sharedCause{
		"the rules allow calls that leave the workload's namespace",
		"to allow only some calls, name them with --to",
	}
)

// subjectOfCause is what a message says, as fields.
type subjectOfCause struct {
	cause   sharedCause
	subject string
}

// add appends a message to the plan's Warnings or Notes, and remembers its cause and its subject.
func (p *Plan) add(to *[]string, cause sharedCause, subject, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	*to = append(*to, message)

	if p.shared == nil {
		p.shared = map[string]subjectOfCause{}
	}
	p.shared[message] = subjectOfCause{cause, subject}
}

// noteShared is note for a cause that other calls may have too.
func (p *planner) noteShared(cause sharedCause, subject, format string, args ...any) {
	p.plan.add(&p.plan.Notes, cause, subject, format, args...)
}

// Causes joins those of the plan's Warnings or Notes that differ only in their subject, so that their advice is given once.
func (p Plan) Causes(messages []string) (causes []warnings.Cause) {
	for _, message := range messages {
		s, isShared := p.shared[message]
		if !isShared {
			causes = append(causes, warnings.Cause{Sentence: message})
			continue
		}

		i := slices.IndexFunc(causes, func(c warnings.Cause) bool { return c.Problem == s.cause.problem })
		if i < 0 {
			causes = append(causes, warnings.Cause{Problem: s.cause.problem, Subjects: []string{s.subject}, Advice: s.cause.advice, Sentence: message})
			continue
		}
		causes[i].Subjects = append(causes[i].Subjects, s.subject)
		causes[i].Sentence = ""
	}
	return causes
}
