package transport

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
)

// AgentName is the DNS name that the certificate of an agent must have.
const AgentName = "weir-agent"

// Certificates is the path of a folder with the PEM files ca.crt, tls.crt and tls.key, as in
// a TLS Secret of Kubernetes. The other side must have a certificate signed by ca.crt.
type Certificates string

// read returns the configuration for either side of one handshake.
func (c Certificates) read() (*tls.Config, error) {
	path := func(name string) string { return filepath.Join(string(c), name) }
	own, err := tls.LoadX509KeyPair(path("tls.crt"), path("tls.key"))
	if err != nil {
		return nil, fmt.Errorf("reading tls.crt and tls.key in %s: %w", c, err)
	}
	text, err := os.ReadFile(path("ca.crt"))
	if err != nil {
		return nil, fmt.Errorf("reading the certificate authority: %w", err)
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s holds no certificate in PEM format", path("ca.crt"))
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{own}, RootCAs: trusted, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert,
	}, nil
}

// Leaf returns the certificate in tls.crt, or the reason why the folder cannot be used.
func (c Certificates) Leaf() (*x509.Certificate, error) {
	config, err := c.read()
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(config.Certificates[0].Certificate[0])
}
