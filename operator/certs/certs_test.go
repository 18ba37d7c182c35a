package certs

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOldAndRenewedFilesTrustEachOtherForTwentyYears(t *testing.T) {
	f, now, renewals := files{}, time.Now(), 0
	require.NoError(t, f.renew([]string{AgentName}, now))
	for range 20 * 12 {
		old := maps.Clone(f)
		now = now.Add(year / 12)
		require.NoError(t, f.renew([]string{AgentName}, now))
		if old["tls.key"] != f["tls.key"] {
			renewals++
		}
		for _, sides := range [][2]files{{old, f}, {f, old}} {
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM([]byte(sides[0]["ca.crt"]))
			peer, err := sides[1].pair("tls")
			require.NoError(t, err)
			_, err = peer.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: AgentName, CurrentTime: now})
			require.NoError(t, err)
		}
	}
	require.Equal(t, 20*12/8, renewals)
}

func TestTheKeyOfAnAuthorityIsNeverReplaced(t *testing.T) {
	f := files{}
	require.NoError(t, f.renew([]string{AgentName}, time.Now()))
	old := maps.Clone(f)
	delete(f, "ca.crt")
	require.NoError(t, f.renew([]string{AgentName}, time.Now()))
	require.Equal(t, []string{old["ca.key"], old["tls.crt"]}, []string{f["ca.key"], f["tls.crt"]})
}

func TestAnUnusableAuthorityIsRefused(t *testing.T) {
	now := time.Now()
	for _, c := range []*x509.Certificate{{NotAfter: now.Add(year)}, {NotAfter: now.Add(-year), IsCA: true, BasicConstraintsValid: true}} {
		f := files{}
		key, err := f.newKey("ca")
		require.NoError(t, err)
		require.NoError(t, f.sign("ca", c, key, tls.Certificate{Leaf: c, PrivateKey: key}))
		require.ErrorContains(t, f.renew([]string{AgentName}, now), "has expired or is not an authority")
	}
}

func TestAFolderChangesOnlyIfItMust(t *testing.T) {
	t.Chdir(t.TempDir())
	sync := func(names ...string) []string {
		written, err := SyncFolder("ca", "out", names, time.Now())
		require.NoError(t, err)
		return written
	}
	leaf := []string{"out/tls.key", "out/tls.crt"}
	require.Len(t, sync("a"), 5)
	require.NoFileExists(t, "out/ca.key")
	require.Equal(t, leaf, sync("a", "192.0.2.1"))
	require.Empty(t, sync("a", "192.0.2.1"))
	require.NoError(t, os.WriteFile("out/tls.key", []byte("damaged"), 0o600))
	require.Equal(t, leaf, sync("a"))

	_, err := SyncFolder("typo", "out", []string{"a"}, time.Now())
	require.ErrorContains(t, err, "check --authority")
	_, err = SyncFolder("ca", "out", nil, time.Now())
	require.ErrorContains(t, err, "give --name")
	require.NoError(t, os.Remove("ca/ca.key"))
	_, err = SyncFolder("ca", "out", []string{"a"}, time.Now())
	require.ErrorContains(t, err, "restore them")
}
