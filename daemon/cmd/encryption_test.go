package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEncryptionImpliesTheTunnelAndNamesWhatItLacks(t *testing.T) {
	const good = "--encryption=wireguard --pod-cidrs=10.244.0.0/16 --public-key-dir=/keys "
	c, err := Load(strings.Fields(good), nil)
	require.NoError(t, err)
	assert.True(t, c.cluster.Tunnel.On)
	assert.Equal(t, []uint16{8472, 51870}, []uint16{c.host.TunnelPort, c.host.EncryptionPort})

	for flags, want := range map[string]string{
		"--encryption=ipsec":                               "give wireguard, migrate or off",
		"--encryption=migrate --public-key-dir=/keys":      "needs pod-cidrs",
		"--encryption=wireguard --pod-cidrs=10.244.0.0/16": "a place for the public keys",
		good + "--routing=native":                          "needs the tunnel",
		good + "--ipv6-pool=fd00::/112":                    "does not contain this node's pool fd00::/112",
		good + "--encryption-port=8471":                    "encryption-port",
		good + "--encryption-route-table=87":               "encryption-route-table",
		good + "--announce-table=88":                       "table",
		good + "--encryption-grace=0":                      "encryption-grace",
		good + "--chained":                                 "does not work with chained",
	} {
		_, err := Load(strings.Fields(flags), nil)
		assert.ErrorContains(t, err, want, flags)
	}
}
