package kubeclient

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheAddressesOfADNSCacheStayAmongTheArguments(t *testing.T) {
	cache := object{"args": []any{"-localip=169.254.25.10,10.96.0.3", "-conf", "Corefile"}}
	other := object{"args": []any{"-password", "secret"}}
	trimPodSpec(object{"containers": []any{cache, other}}, false)

	require.Equal(t, object{"args": []string{"-localip", "169.254.25.10,10.96.0.3"}}, cache)
	require.Empty(t, other)
}
