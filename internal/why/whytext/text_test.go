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
