package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow/wire"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// agentWithPolicies has guard in two parts, and another policy.
type agentWithPolicies struct{ fakeAgent }

func (agentWithPolicies) Endpoints() []*endpoint.Row { return nil }

func (agentWithPolicies) Policies() []*policytypes.Policy {
	other := guard
	other.Name = "other"
	return []*policytypes.Policy{{Resource: guard}, {Resource: guard}, {Resource: other}}
}

func TestTheListOfPoliciesHasTheWantedTexts(t *testing.T) {
	s := &Server{Agent: agentWithPolicies{}}
	for detail, want := range map[string][]string{
		"":               {"", ""},
		guard.ID():       {"kind: x\n", ""},
		wire.AllPolicies: {"kind: x\n", "kind: x\n"},
	} {
		list, err := s.ListPolicies(t.Context(), &flowv1.ListPoliciesRequest{Detail: detail})
		require.NoError(t, err)

		var texts []string
		for _, p := range list.Policies {
			texts = append(texts, p.Yaml)
		}
		require.Equal(t, want, texts, detail)
	}
}
