package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSettingsThatContradictChainedModeAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--chained --routing=vxlan":                  "routing: vxlan does not work with chained",
		"--chained --ipv6-pool=fd00::/112":           "ipv6-pool: fd00::/112 does not work with chained",
		"--chained --cni-exclusive":                  "cni-exclusive: true does not work with chained",
		"--chained --chained-mode=watch":             "give audit or enforce",
		"--chained --chained-enforce-namespaces=a,*": `"*" is not a valid name`,
		"--chained-enforce-namespaces=a":             "need chained",
		"--pod-cidrs=10.0.0.0/33":                    "pod-cidrs:",
	} {
		_, err := Load(strings.Fields(args), nil)
		require.ErrorContains(t, err, want, args)
	}
	_, err := Load([]string{"--chained", "--routing=off"}, nil)
	require.NoError(t, err)
}
