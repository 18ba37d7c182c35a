package store

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
)

// Etcd says how to reach etcd.
type Etcd struct {
	Endpoints    []string // URLs
	Certificates string   // folder with ca.crt, tls.crt and tls.key
	Cluster      string   // part of all keys; empty: default
	// Dial opens the TCP connections; nil: the usual dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate checks the endpoints. Its errors name the settings etcd-endpoints and etcd-certificates.
func (a Etcd) Validate() error {
	if len(a.Endpoints) == 0 {
		return errors.New("etcd-endpoints: none is given; give URLs such as https://192.0.2.1:2379")
	}
	for _, text := range a.Endpoints {
		u, err := url.Parse(text)
		if err != nil || !(u.Scheme == "unix" && u.Path != "" || (u.Scheme == "http" || u.Scheme == "https") && u.Port() != "") {
			return fmt.Errorf("etcd-endpoints: %q is no URL of etcd; give https://HOST:PORT or unix:///PATH", text)
		}
		switch addr, _ := netip.ParseAddr(u.Hostname()); {
		case u.Scheme == "https" && a.Certificates == "":
			return fmt.Errorf("etcd-certificates: %s needs them; give a folder with ca.crt, tls.crt and tls.key", text)
		case u.Scheme != "https" && a.Certificates != "":
			return fmt.Errorf("etcd-endpoints: %s does not use the certificates; give https://HOST:PORT", text)
		case u.Scheme == "http" && !addr.IsLoopback():
			return fmt.Errorf("etcd-endpoints: %s has no TLS and is no loopback address; give https://HOST:PORT and etcd-certificates", text)
		}
	}
	return nil
}
