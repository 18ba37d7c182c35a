package suggest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestSuggestedRulesAllowTunnelsAndPathsWithSeveralReadings(t *testing.T) {
	for target, method := range map[string]string{"/@acme%2fpkg": "GET", "/a//b;v=1": "PUT", "example.test:443": "CONNECT"} {
		var rule types.L7Rule
		for _, r := range (&maker{noted: map[string]bool{}}).httpRules(subject{}, method, target) {
			rule.HTTP = append(rule.HTTP, types.HTTPMatch{Method: r.Method, Path: r.Path, Host: r.Host})
		}
		set, err := l7.Compile(types.L7Set{Parser: types.ParserHTTP, Rules: []types.L7Rule{rule}})
		require.NoError(t, err)
		for suffix, want := range map[string]bool{"": true, "0": false} {
			d, _ := l7.Receive(method, target+suffix, "", nil).Match(set)
			require.Equal(t, want, d.Allowed, target+suffix)
		}
	}
}
