package cmd

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryGivenFileIsRead(t *testing.T) {
	policy := policyOfDB(t, "ingress: [{fromEndpoints: [{matchLabels: {app: api}}]}]")
	pods := savedText(t, "pods.yaml", `{apiVersion: v1, kind: List, items: [
  {apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db}}},
  {apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web}}}]}`)

	for _, files := range [][]string{{"-f", policy, "-f", pods}, {"-f", pods, "-f", policy}} {
		code, out, errOut := runWeir(t, append([]string{"policy", "explain", "shop/web", "shop/db", "5432"}, files...)...)
		require.Equal(t, exitNo, code, errOut)
		require.Contains(t, out, "CiliumNetworkPolicy shop/db")

		code, out, errOut = runWeir(t, append([]string{"policy", "table", "--to", "shop/db"}, files...)...)
		require.Equal(t, exitOK, code, errOut)
		require.Regexp(t, `shop/web +I`, out)
	}
}
