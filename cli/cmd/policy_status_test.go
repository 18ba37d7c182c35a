package cmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

func TestPolicyStatusNamesEachProblemOnce(t *testing.T) {
	then := time.Unix(0, 0)
	problems := policyProblems(gen.SourceList{Sources: []gen.Source{
		{Path: "/p", State: gen.SourceHeld, Text: "it is missing", Files: []gen.SourceFile{{Path: "/p/a.yaml", State: gen.SourceHeld, LastGood: then}}},
		{Path: "kubernetes", State: gen.SourceHeld, Files: []gen.SourceFile{
			{Path: "kind", State: gen.SourceHeld, Text: "forbidden"},
			{Path: "good", State: gen.SourceGood, LastGood: then},
			{Path: "edited", State: gen.SourceBroken, Text: "a typo", LastGood: then},
			{Path: "closed", State: gen.SourceNever, Text: "a typo", Sha256: "1"},
			{Path: "new", State: gen.SourceNever, Text: "a typo"},
		}},
	}})
	require.Equal(t, `/p: its objects may be out of date
  it is missing
kind: its objects may be out of date
  forbidden
edited: the version of 1970-01-01T00:00:00Z is in force
  a typo
closed: it is enforced in part
  a typo
new: no version is in force
  a typo
3 policies in force, 5 problems; some endpoints have revision 6 instead of 7, see: weir status`, policyStatus{3, 7, 6, problems}.String())
}
