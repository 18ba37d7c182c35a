package kubeclient

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKubectlGetsTheReleasedCommandLines(t *testing.T) {
	var lines []string
	var api API = KubectlAPI(func(_ context.Context, _ string, args ...string) ([]byte, error) {
		lines = append(lines, strings.Join(args, " "))
		return []byte(`{"items": [{}]}`), nil
	})

	ctx := t.Context()
	pods, err := api.Select(ctx, Query{Resource: "pods", AllNamespaces: true, Fields: Running})
	require.NoError(t, err)
	require.Len(t, pods, 1)
	_, err = api.LastWarning(ctx, "shop", "web")
	require.NoError(t, err)
	_, err = api.Exec(ctx, "shop", "web", "sh", "-c", "true")
	require.NoError(t, err)
	require.NoError(t, api.CreateNamespace(ctx, "shop"))
	require.NoError(t, api.Create(ctx, "shop", "{}"))
	require.NoError(t, api.Evict(ctx, "shop", "web", "uid"))
	require.NoError(t, api.DeleteNamespace(ctx, "shop"))

	require.Equal(t, []string{
		"get pods --all-namespaces --field-selector=status.phase=Running --output=json",
		"get events --namespace=shop --field-selector=type=Warning,involvedObject.name=web --output=jsonpath={.items[-1:].message}",
		"exec --namespace=shop web -- sh -c true",
		"create namespace shop",
		"create --namespace=shop --filename=-",
		"create --filename=- --raw=/api/v1/namespaces/shop/pods/web/eviction",
		"delete namespace shop --wait=false",
	}, lines)
}

func TestARefusedEvictionKeepsItsReasonAndItsText(t *testing.T) {
	for message, want := range map[string]string{
		"Error from server (NotFound): no such pod":       NotFound,
		"Error from server (TooManyRequests): the budget": TooManyRequests,
		"the connection was refused":                      "",
	} {
		api := KubectlAPI(func(context.Context, string, ...string) ([]byte, error) { return nil, errors.New(message) })
		err := api.Evict(t.Context(), "shop", "web", "uid")
		require.EqualError(t, err, message)
		require.Equal(t, want, ReasonOf(err), message)
	}
}
