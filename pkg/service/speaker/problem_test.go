package speaker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

func TestAWarningWithoutFieldsStaysWhole(t *testing.T) {
	twoCauses := Problem{Subject: "no gossip", Cause: "TCP fails; UDP fails", Fix: "check the port"}
	status := Status{
		Warnings: []string{twoCauses.String(), "no plan: read: denied; check the folder", "it is down"},
		Problems: []Problem{twoCauses},
	}

	require.Equal(t, []Problem{
		twoCauses,
		{Subject: "no plan: read: denied; check the folder"},
		{Subject: "it is down"},
	}, status.AllProblems())
}

func TestAPlanHasItsWarningsAsFields(t *testing.T) {
	refused := lbconfig.Resolved{Kind: lbconfig.Kind{Name: "CiliumBGPPeerConfig"}, Problem: "spec.x: not supported; remove it"}
	refused.Name = "a"

	require.Equal(t, []Problem{
		{Subject: "the speaker finds no Node n1 with an address", Fix: "check its --node-name"},
		{Subject: "CiliumBGPPeerConfig a", Cause: refused.Problem, Fix: "correct it with kubectl edit CiliumBGPPeerConfig a"},
	}, MakePlan(lbconfig.Cluster{Objects: []lbconfig.Resolved{refused}}, "n1").AllProblems())
}
