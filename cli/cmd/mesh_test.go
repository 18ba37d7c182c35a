package cmd

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheFlagsOfAJoinNameAClusterOrItsContext(t *testing.T) {
	o := joinOptions{servers: []string{"west=https://a:1", "admin@b=https://b:1"}, nodeCIDRs: []string{"east=192.0.2.0/24"}}
	clusters, contexts, err := o.parse([]string{"east", "west=admin@b"})
	require.NoError(t, err)

	assert.Equal(t, []string{"east", "admin@b"}, contexts)
	assert.Equal(t, "west", clusters[1].Name)
	assert.Equal(t, []string{"https://a:1", "https://b:1"}, clusters[1].Servers)
	assert.Equal(t, []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, clusters[0].NodeCIDRs)
}

func TestAJoinRefusesWrongFlagsBeforeItReadsAKubeconfig(t *testing.T) {
	for args, want := range map[string]string{
		"east":                             "1 argument given",
		"east west=":                       "names no context",
		"east west --server https://a":     "begin it with east= or west=",
		"east west --server west=http://a": "give one URL",
		"east west --server west=https://me:hunter2@a": "give one URL",
		"east west --pod-cidr west=10.2.0.1/16":        "without host bits",
		"east west --node-cidr west=0.0.0.0/0":         "is no range",
		"east west --secret":                           "add -o yaml",
	} {
		var out bytes.Buffer
		code := Execute(strings.Fields("mesh join --kubeconfig "+t.TempDir()+"/missing "+args), &out, &out)
		assert.Equal(t, exitFailed, code, args)
		assert.Contains(t, out.String(), want)
		assert.NotContains(t, out.String(), "hunter2")
	}
}

func FuzzJoinArguments(f *testing.F) {
	f.Add("east", "west=a=b", "west=https://a", "east=10.0.0.0/8")
	f.Fuzz(func(t *testing.T, first, second, server, cidr string) {
		_, contexts, err := joinOptions{servers: []string{server}, podCIDRs: []string{cidr}}.parse([]string{first, second})
		if err == nil {
			require.NotContains(t, contexts, "")
		}
	})
}
