package speaker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyWarningsWithoutFieldsAreTakenApart(t *testing.T) {
	twoCauses := Problem{Subject: "no gossip", Cause: "TCP fails; UDP fails", Fix: "check the port"}
	status := Status{
		Warnings: []string{twoCauses.String(), "no plan: read: denied; check the folder", "it is down"},
		Problems: []Problem{twoCauses},
	}

	require.Equal(t, []Problem{
		twoCauses,
		{Subject: "no plan", Cause: "read: denied", Fix: "check the folder"},
		{Subject: "it is down"},
	}, status.AllProblems())
}
