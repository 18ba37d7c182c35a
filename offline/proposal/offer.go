package proposal

import (
	"slices"
	"strings"
)

// Offer has the flags that would save the rules for new ports and namespaces. They allow more than was recorded, so only
// the user may give them.
type Offer []OfferedName

// OfferedName is one value of a flag.
type OfferedName struct {
	Flag, Name string
	Reason     string // what it looks like, in a few words
}

// Flags returns the words for a command line.
func (o Offer) Flags() (words []string) {
	for _, offered := range o {
		if i := slices.Index(words, offered.Flag); i >= 0 {
			words[i+1] += "," + offered.Name
		} else {
			words = append(words, offered.Flag, offered.Name)
		}
	}
	return words
}

// Problem says why the flags are offered.
func (o Offer) Problem() string {
	var names []string
	for _, offered := range o {
		names = append(names, offered.Name+" ("+offered.Reason+")")
	}
	return "each new port or namespace will need a rule for " + strings.Join(names, ", ")
}
