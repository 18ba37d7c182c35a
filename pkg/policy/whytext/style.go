package whytext

// Wording is the parameter of GET /why that says where an explanation is printed.
type Wording string

// Wordings.
const (
	JSON     Wording = ""         // the member text, whose words stay like all JSON
	Pipe     Wording = "pipe"     // each direction begins with "allow" or "deny", which scripts search for
	Terminal Wording = "terminal" // each direction begins with "allowed" or "denied"
)

// Style chooses the words of an explanation. The zero value gives those of the JSON.
type Style struct {
	Wording Wording
	Offline bool // no agent has answered, so there is no "this node"
}

// Verdict returns the first word of a direction's decision.
func (s Style) Verdict(verdict string) string {
	if s.Wording == Terminal {
		return Participle(verdict)
	}
	return verdict
}
