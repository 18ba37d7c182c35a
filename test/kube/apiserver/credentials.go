package apiserver

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// makeCertificates writes the certificates of the authority and of the server, and returns the TLS settings of an
// administrator. All certificates of a test share one key.
func (s *Server) makeCertificates(addr net.IP) *tls.Config {
	var err error
	s.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(s.t, err)
	der, err := x509.MarshalECPrivateKey(s.key)
	must(s.t, err)
	s.keyPEM = pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	s.ca = &x509.Certificate{Subject: pkix.Name{CommonName: "weir-test"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	s.caPEM = s.sign(s.ca)
	s.CAFile, s.KeyFile = s.write("ca.crt", s.caPEM), s.write("key.pem", s.keyPEM)
	s.write("server.crt", s.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: "kube-apiserver"},
		DNSNames:    []string{"localhost", "kubernetes.default.svc"},
		IPAddresses: []net.IP{addr, net.IPv4(127, 0, 0, 1), net.IPv6loopback, net.ParseIP("10.96.0.1"), net.ParseIP("fd00:96::1")},
	}))
	admin, err := tls.X509KeyPair(s.certificateOf("admin", "system:masters"), s.keyPEM)
	must(s.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.caPEM)
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{admin}}
}

func (s *Server) certificateOf(user string, groups ...string) []byte {
	return s.sign(&x509.Certificate{Subject: pkix.Name{CommonName: user, Organization: groups}})
}

func (s *Server) sign(c *x509.Certificate) []byte {
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, c, s.ca, s.key.Public(), s.key)
	must(s.t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// Kubeconfig writes a kubeconfig for a user and returns its path. The user has the rights that RBAC objects give it.
// A ServiceAccount is the user "system:serviceaccount:NAMESPACE:NAME".
func (s *Server) Kubeconfig(user string, groups ...string) string {
	s.t.Helper()
	text := base64.StdEncoding.EncodeToString
	return s.write(rand.Text()+".kubeconfig", fmt.Appendf(nil, `apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: %q, certificate-authority-data: %s}}]
users: [{name: test, user: {client-certificate-data: %s, client-key-data: %s}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
`, s.URL, text(s.caPEM), text(s.certificateOf(user, groups...)), text(s.keyPEM)))
}

func (s *Server) path(name string) string { return filepath.Join(s.dir, name) }

func (s *Server) write(name string, data []byte) string {
	must(s.t, os.WriteFile(s.path(name), data, 0o600))
	return s.path(name)
}
