package cmd

import (
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestThePageRendersARepositoryAgainAndNamesItsGaps(t *testing.T) {
	dir, s := t.TempDir(), &uiSources{}
	c := s.flags(&cobra.Command{})
	c.SetErr(io.Discard)
	c.SetContext(t.Context())
	const policy = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: db}\nspec: {podSelector: {matchLabels: {app: db}}}\n"
	require.NoError(t, os.WriteFile(dir+"/policy.yaml", []byte(policy), 0o600))
	for _, namespace := range []string{"first", "second"} {
		require.NoError(t, os.WriteFile(dir+"/kustomization.yaml", []byte("resources: [policy.yaml]\nnamespace: "+namespace), 0o600))
		in, err := s.readFolder(dir)
		require.NoError(t, err)
		require.Equal(t, namespace, in.Sketch.Policies[0].Resource.Namespace)
		require.Contains(t, fmt.Sprint(in.Unread), "selector", "the rows are made up")
	}
}

func TestThePageRefusesTheFlagsOfAnotherSource(t *testing.T) {
	_, _, errOut := runWeir(t, "ui", "--root", "prod", "--socket", t.TempDir()+"/none")
	require.Contains(t, errOut, "give DIR")
	_, _, errOut = runWeir(t, "ui", shop, "--live")
	require.Contains(t, errOut, "DIR is shown without an agent")
}
