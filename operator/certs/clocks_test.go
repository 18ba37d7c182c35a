package certs

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestANewCertificateIsValidOnANodeWhoseClockIsBehind(t *testing.T) {
	f, now, roots := files{}, time.Now(), x509.NewCertPool()
	require.NoError(t, f.renew([]string{AgentName}, now.Add(time.Hour)))
	roots.AppendCertsFromPEM([]byte(f["ca.crt"]))
	pair, err := f.pair("tls")
	require.NoError(t, err)
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: AgentName, CurrentTime: now.Add(-time.Hour)})
	require.NoError(t, err)
}
