package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"k8s.io/client-go/util/keyutil"
)

// AgentName is the DNS name that a relay expects of an agent.
const AgentName = "weir-agent"

const (
	year          = 365 * 24 * time.Hour
	clockSkew     = 24 * time.Hour // the clock of a node may be this far behind
	authorityName = "Weir flows"
)

// files holds PEM texts by the names ca.crt, ca.key, tls.crt and tls.key.
type files map[string]string

func (f files) pair(base string) (tls.Certificate, error) {
	return tls.X509KeyPair([]byte(f[base+".crt"]), []byte(f[base+".key"]))
}

func due(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/3
}

// renew replaces the certificate if it is missing, damaged, due or lacks one of the names,
// which are DNS names or IP addresses. There must be at least one.
func (f files) renew(names []string, now time.Time) error {
	ca, err := f.authority(now)
	if err != nil {
		return fmt.Errorf("use ca.crt and ca.key: %w; restore them, or remove both to get a new authority", err)
	}
	if !ca.Leaf.IsCA || now.After(ca.Leaf.NotAfter) {
		return errors.New("ca.crt has expired or is not an authority; replace it, or remove ca.crt and ca.key to get a new authority")
	}
	old, err := f.pair("tls")
	lacks := func(name string) bool { return old.Leaf.VerifyHostname(name) != nil }
	if err == nil && !due(old.Leaf, now) && old.Leaf.CheckSignatureFrom(ca.Leaf) == nil && !slices.ContainsFunc(names, lacks) {
		return nil
	}
	key, err := f.newKey("tls")
	if err != nil {
		return err
	}
	return f.sign("tls", template(names, now), key, ca)
}

// SelfSigned returns a certificate for a DNS name or an IP address, and its key, both in PEM. It is valid for a year.
func SelfSigned(host string) (certificate, key []byte, err error) {
	f, c := files{}, template([]string{host}, time.Now())
	signer, err := f.newKey("tls")
	if err != nil {
		return nil, nil, err
	}
	err = f.sign("tls", c, signer, tls.Certificate{Leaf: c, PrivateKey: signer})
	return []byte(f["tls.crt"]), []byte(f["tls.key"]), err
}

func template(names []string, now time.Time) *x509.Certificate {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: names[0]}, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(year),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, name)
		}
	}
	return c
}

// authority makes the authority if there is none, and extends it if it is due and was made here.
func (f files) authority(now time.Time) (ca tls.Certificate, err error) {
	if f["ca.crt"] == "" && f["ca.key"] == "" {
		ca.PrivateKey, err = f.newKey("ca")
	} else if f["ca.crt"] == "" { // the key may have signed certificates that are in use
		ca.PrivateKey, err = keyutil.ParsePrivateKeyPEM([]byte(f["ca.key"]))
	} else if ca, err = f.pair("ca"); err == nil && (!due(ca.Leaf, now) || ca.Leaf.Subject.CommonName != authorityName) {
		return ca, nil
	}
	if err != nil {
		return ca, err
	}
	key, signs := ca.PrivateKey.(crypto.Signer)
	if !signs {
		return ca, errors.New("the key cannot sign")
	}
	ca.Leaf = &x509.Certificate{
		Subject: pkix.Name{CommonName: authorityName}, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(10 * year),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	if err := f.sign("ca", ca.Leaf, key, ca); err != nil {
		return ca, err
	}
	return f.pair("ca")
}

func (f files) newKey(base string) (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	text, err := keyutil.MarshalPrivateKeyToPEM(key)
	f[base+".key"] = string(text)
	return key, err
}

func (f files) sign(base string, c *x509.Certificate, key crypto.Signer, ca tls.Certificate) error {
	der, err := x509.CreateCertificate(rand.Reader, c, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return fmt.Errorf("sign %s.crt: %w", base, err)
	}
	f[base+".crt"] = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return nil
}
