package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWrongFlagsAreRefused(t *testing.T) {
	for flags, want := range map[string]string{
		"":                          "either --peer-service or --peer",
		"--peer a=/run/hubble.sock": "give HOST:PORT or unix://PATH",
		"--peer-service agent:4244": "give --tls-dir",
		"--peer-service agent:4244 --tls-dir /none":        "reading tls.crt",
		"--peer a=unix:///a --listen-address :4245":        "could read all flows",
		"--peer a=unix:///a --listen-address 0.0.0.0:4245": "could read all flows",
	} {
		var out strings.Builder
		require.Equal(t, 2, Execute(strings.Fields(flags), &out, &out), flags)
		require.Contains(t, out.String(), want)
	}
}
