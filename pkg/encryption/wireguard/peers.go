package wireguard

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// sessionLifetime is the protocol's Reject-After-Time.
const sessionLifetime = 3 * time.Minute

// Peer is the configuration of another node.
type Peer struct {
	Endpoint  netip.AddrPort
	Addresses []netip.Addr  // that it may send from and receive at; IPv4 first
	Keepalive time.Duration // switching it on begins a handshake; 0: off
}

// Session is a peer with the state of its traffic.
type Session struct {
	Peer
	LastHandshake  time.Time // zero: there was none
	Received, Sent int64     // bytes
}

// Established reports whether packets can pass without a new handshake.
func (s Session) Established(now time.Time) bool { return now.Sub(s.LastHandshake) < sessionLifetime }

// Sessions returns the peers of the device.
func (d *Device) Sessions() map[PublicKey]Session {
	out := make(map[PublicKey]Session, len(d.state.Peers))
	for _, p := range d.state.Peers {
		s := Session{
			Peer:          Peer{Keepalive: p.PersistentKeepaliveInterval},
			LastHandshake: p.LastHandshakeTime,
			Received:      p.ReceiveBytes,
			Sent:          p.TransmitBytes,
		}
		if p.Endpoint != nil {
			at := p.Endpoint.AddrPort()
			s.Endpoint = netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
		}

		for _, n := range p.AllowedIPs {
			var a netip.Addr // a wider prefix equals no wanted address
			if allowed := prefixOf(&n); allowed.IsSingleIP() {
				a = allowed.Addr()
			}
			s.Addresses = append(s.Addresses, a)
		}
		slices.SortFunc(s.Addresses, netip.Addr.Compare)
		out[PublicKey(p.PublicKey)] = s
	}
	return out
}

// SetPeers makes these the peers of the device, and returns how many it had to write or remove.
func (d *Device) SetPeers(wanted map[PublicKey]Peer) (written int, _ error) {
	changes := differences(d.Sessions(), wanted, time.Now())
	if len(changes) == 0 {
		return 0, nil
	}
	if err := d.configure(wgtypes.Config{Peers: changes}); err != nil {
		return 0, fmt.Errorf("write the peers of the WireGuard device %s: %w", d.Name(), err)
	}
	return len(changes), nil
}

// differences puts the removals last, so an address moves to a new key without a gap.
func differences(have map[PublicKey]Session, wanted map[PublicKey]Peer, now time.Time) (changes []wgtypes.PeerConfig) {
	for key, p := range wanted {
		s, exists := have[key]
		// WireGuard follows the source of a peer's packets, which may be another address of that node.
		sameFamilyAndPort := s.Endpoint.Addr().BitLen() == p.Endpoint.Addr().BitLen() && s.Endpoint.Port() == p.Endpoint.Port()
		reaches := s.Endpoint == p.Endpoint || (s.Established(now) && sameFamilyAndPort)
		sameAddresses := slices.Equal(s.Addresses, p.Addresses)
		if exists && reaches && sameAddresses && s.Keepalive == p.Keepalive {
			continue
		}

		change := wgtypes.PeerConfig{PublicKey: wgtypes.Key(key), PersistentKeepaliveInterval: &p.Keepalive, ReplaceAllowedIPs: !sameAddresses}
		if p.Endpoint.IsValid() {
			change.Endpoint = net.UDPAddrFromAddrPort(p.Endpoint)
		}
		for _, a := range p.Addresses {
			change.AllowedIPs = append(change.AllowedIPs, *netipx.AddrIPNet(a))
		}
		changes = append(changes, change)
	}

	for key := range have {
		if _, stays := wanted[key]; !stays {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: wgtypes.Key(key), Remove: true})
		}
	}
	return changes
}
