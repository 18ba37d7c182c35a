package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"github.com/spf13/pflag"
)

// Observer holds the settings of the Observer API.
type Observer struct {
	Socket, Address, Certificates string

	addr netip.AddrPort // invalid: no TCP
}

func (o *Observer) flags(set *pflag.FlagSet) {
	set.StringVar(&o.Socket, "hubble-socket-path", "", "unix socket of the gRPC API for flows (default hubble.sock beside socket-path)")
	set.StringVar(&o.Address, "hubble-listen-address", "", "IP:PORT of the gRPC API for weir-relay, usually [::]:4244; needs hubble-tls-dir; empty: only the socket")
	set.StringVar(&o.Certificates, "hubble-tls-dir", "", "directory with ca.crt, tls.crt and tls.key for mutual TLS at hubble-listen-address")
}

func (o *Observer) validate(restSocket string) error {
	o.Socket = cmp.Or(o.Socket, filepath.Join(filepath.Dir(restSocket), "hubble.sock"))
	if !filepath.IsAbs(o.Socket) {
		return fmt.Errorf("hubble-socket-path: %q is a relative path; give an absolute one", o.Socket)
	}
	if o.Address == "" {
		return nil
	}
	if o.addr, _ = netip.ParseAddrPort(o.Address); o.addr.Port() == 0 {
		return fmt.Errorf("hubble-listen-address: %q is not IP:PORT; give, for example, 192.0.2.1:4244 or, for all addresses, [::]:4244", o.Address)
	}
	if o.Certificates == "" {
		return errors.New("hubble-listen-address: flows are served on TCP only with mutual TLS; set hubble-tls-dir too")
	}
	return nil
}
