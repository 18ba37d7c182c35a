package whytext

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheWholeIsAllowedOnlyIfEachPartIs(t *testing.T) {
	for parts, want := range map[string]string{
		"allow allow": Allow, "deny deny": Deny, "allow deny": Mixed, "allow unknown": Unknown, "unknown deny": Mixed, "unknown": Unknown,
	} {
		require.Equal(t, want, Overall(strings.Fields(parts)), parts)
	}
}

func TestTheVerdictOfADNSNameIsPrintedOnce(t *testing.T) {
	const question = "t/a -> example.test 80/TCP"
	part := Explained{Verdict: Deny, Text: question + ": deny\n", Names: []string{question}, Question: question}
	require.Equal(t, part.Text, Summary(question, Deny, []Explained{part}, nil))
	part.Names = []string{"first address", "second address"}
	require.Equal(t, part.Text+"  the same rules decide all 2 connections, which -o json lists\n", Summary(question, Deny, []Explained{part}, nil))
}

func TestASummaryDoesNotPrintAWholeBlocklist(t *testing.T) {
	const short = "198.18.0.0/16 except 198.18.1.0/24 -> t/a 80/TCP"
	long := "0.0.0.0/0 except " + strings.Repeat("198.18.0.0/16, ", 1000) + "203.0.113.0/24 -> t/a 80/TCP"

	text := Summary("world -> t/a 80/TCP", Mixed, []Explained{{Verdict: Allow, Names: []string{long}}, {Verdict: Deny, Names: []string{short}}}, nil)
	require.Less(t, len(text), 500)
	require.Contains(t, text, "allow  0.0.0.0/0 except 198.18.0.0/16, ")
	require.Contains(t, text, "203.0.113.0/24 -> t/a 80/TCP (-o json has the whole list)\n")
	require.Contains(t, text, short+"\n")
}
