package checks

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// withNewerCRDs is a cluster that lacks Calico's older group.
type withNewerCRDs struct{ objects }

func (c withNewerCRDs) List(ctx context.Context, at string, each func(json.RawMessage)) error {
	if strings.HasPrefix(at, calicoPath) {
		return apierrors.NewNotFound(schema.GroupResource{}, at)
	}
	return c.objects.List(ctx, at, each)
}

func TestCalicoIsReadFromItsNewerCRDs(t *testing.T) {
	cluster := withNewerCRDs{objects{
		"version":    "gitVersion: v1.34.0",
		"nodes":      labelled(""),
		"daemonsets": daemonSet("calico-node", "", ""),
		"pods":       "{status: {podIPs: [{ip: 192.168.5.1}]}}",
		"ippools":    "{spec: {cidr: 192.168.0.0/16}}",
	}}
	report, err := Survey(t.Context(), cluster)
	require.NoError(t, err)
	require.Contains(t, report.Command, "podCIDRs={192.168.0.0/16}")

	cluster.objects["felixconfigurations"] = "{spec: {bpfEnabled: true}}"
	report, err = Survey(t.Context(), cluster)
	require.NoError(t, err)
	require.Equal(t, Blocked, report.Verdict)

	cluster.objects["globalnetworkpolicies"] = forbidden
	engine, err := FindEngine(t.Context(), cluster)
	require.NoError(t, err)
	require.True(t, engine.HasCalicoPolicies, "policies that cannot be listed may exist")
}
