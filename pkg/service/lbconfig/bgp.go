package lbconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"
)

// BGPCluster is the spec of a CiliumBGPClusterConfig.
type BGPCluster struct {
	NodeSelector *Selector `json:"nodeSelector"`
	Instances    []struct {
		Name      string `json:"name"`
		LocalASN  uint32 `json:"localASN"`
		LocalPort uint16 `json:"localPort"` // without effect: the speaker opens all sessions itself
		Peers     []Peer `json:"peers"`
	} `json:"bgpInstances"`
}

// Peer is a router.
type Peer struct {
	Name          string `json:"name"`
	ASN           uint32 `json:"peerASN"` // 0: any
	Address       string `json:"peerAddress"`
	AutoDiscovery struct {
		Mode           string `json:"mode"`
		DefaultGateway struct {
			AddressFamily string `json:"addressFamily"`
		} `json:"defaultGateway"`
	} `json:"autoDiscovery"`
	ConfigRef struct {
		Group string `json:"group"`
		Kind  string `json:"kind"`
		Name  string `json:"name"`
	} `json:"peerConfigRef"`

	Addr netip.Addr `json:"-"` // unspecified: the node's default gateway of that family
}

var unspecified = map[string]netip.Addr{"ipv4": netip.IPv4Unspecified(), "ipv6": netip.IPv6Unspecified()}

func (c *BGPCluster) complete() error {
	seen := map[uint32][]netip.Addr{} // by the local AS
	for i, instance := range c.Instances {
		if instance.LocalASN == 0 {
			return fmt.Errorf("bgpInstances[%d].localASN: is missing; give the nodes' AS number", i)
		}

		for j := range instance.Peers {
			p := &instance.Peers[j]
			if err := p.complete(); err != nil {
				return fmt.Errorf("bgpInstances[%d].peers[%d].%w", i, j, err)
			}
			if slices.Contains(seen[instance.LocalASN], p.Addr) {
				return fmt.Errorf("bgpInstances[%d].peers[%d]: an earlier peer has the same address; remove one", i, j)
			}
			seen[instance.LocalASN] = append(seen[instance.LocalASN], p.Addr)
		}
	}
	return c.NodeSelector.compile("nodeSelector")
}

func (p *Peer) complete() (err error) {
	otherGroup := p.ConfigRef.Group != "" && p.ConfigRef.Group != "cilium.io"
	otherKind := p.ConfigRef.Kind != "" && p.ConfigRef.Kind != "CiliumBGPPeerConfig"
	if otherGroup || otherKind {
		return errors.New("peerConfigRef: names another kind than CiliumBGPPeerConfig; give only a name")
	}

	if p.Address == "" && p.AutoDiscovery.Mode != "" {
		p.Addr = unspecified[p.AutoDiscovery.DefaultGateway.AddressFamily]
		if !p.Addr.IsValid() || p.AutoDiscovery.Mode != "DefaultGateway" {
			return errors.New("autoDiscovery: not supported in this form; give the mode DefaultGateway with the addressFamily ipv4 or ipv6")
		}
		return nil
	}

	p.Addr, err = netip.ParseAddr(p.Address)
	if err != nil || p.Addr.IsUnspecified() || p.Addr.IsMulticast() {
		return fmt.Errorf("peerAddress: %q is no unicast address; give that of the router", p.Address)
	}
	return nil
}

// PeerConfig is the spec of a CiliumBGPPeerConfig.
type PeerConfig struct {
	SessionOptions
	Families []struct {
		AFI            string    `json:"afi"`
		SAFI           string    `json:"safi"`
		Advertisements *Selector `json:"advertisements"` // nil: none
	} `json:"families"`
}

// SessionOptions are the fields of a PeerConfig whose change needs a new session.
type SessionOptions struct {
	AuthSecretRef string `json:"authSecretRef"`
	EBGPMultihop  uint8  `json:"ebgpMultihop"`
	Transport     struct {
		PeerPort uint16 `json:"peerPort"`
	} `json:"transport"`
	Timers struct {
		ConnectRetry uint32 `json:"connectRetryTimeSeconds"`
		Hold         uint16 `json:"holdTimeSeconds"`
		KeepAlive    uint16 `json:"keepAliveTimeSeconds"`
	} `json:"timers"`
	GracefulRestart struct {
		Enabled bool   `json:"enabled"`
		Seconds uint16 `json:"restartTimeSeconds"`
	} `json:"gracefulRestart"`
}

func (c *PeerConfig) complete() error {
	t := &c.Timers
	t.ConnectRetry = cmp.Or(t.ConnectRetry, 5)
	t.Hold = cmp.Or(t.Hold, 90)
	t.KeepAlive = cmp.Or(t.KeepAlive, min(30, t.Hold/3))
	restart := &c.GracefulRestart
	restart.Seconds = cmp.Or(restart.Seconds, 120)
	c.Transport.PeerPort = cmp.Or(c.Transport.PeerPort, 179)

	switch {
	case t.Hold < max(3, t.KeepAlive):
		return errors.New("timers.holdTimeSeconds: is below 3 or below keepAliveTimeSeconds; raise it")
	case restart.Seconds > 4095:
		return errors.New("gracefulRestart.restartTimeSeconds: is too long for BGP; give at most 4095")
	case c.AuthSecretRef != "" && len(validation.IsDNS1123Subdomain(c.AuthSecretRef)) > 0:
		return errors.New("authSecretRef: is no valid name; give that of a Secret with the key password")
	}

	for i, f := range c.Families {
		if !unspecified[f.AFI].IsValid() || f.SAFI != "unicast" {
			return fmt.Errorf("families[%d]: %q is not supported; give the afi ipv4 or ipv6 and the safi unicast", i, f.AFI+"/"+f.SAFI)
		}
		if err := f.Advertisements.compile(fmt.Sprintf("families[%d].advertisements", i)); err != nil {
			return err
		}
	}
	return nil
}

// Advertisements is the spec of a CiliumBGPAdvertisement.
type Advertisements struct {
	Items []Advertisement `json:"advertisements"`
}

// Advertisement chooses prefixes.
type Advertisement struct {
	Type    string `json:"advertisementType"`
	Service struct {
		Addresses []string `json:"addresses"`
	} `json:"service"`
	Selector *Selector `json:"selector"` // nil: no Service
}

// The supported values of an Advertisement.
const (
	TypePodCIDR    = "PodCIDR"
	TypeService    = "Service"
	LoadBalancerIP = "LoadBalancerIP"
	ExternalIP     = "ExternalIP"
)

func (all *Advertisements) complete() error {
	for i, a := range all.Items {
		at := fmt.Sprintf("advertisements[%d].", i)
		if a.Type != TypePodCIDR && a.Type != TypeService {
			return fmt.Errorf("%sadvertisementType: %q is not supported; give Service or PodCIDR", at, a.Type)
		}
		if a.Type == TypeService && len(a.Service.Addresses) == 0 {
			return fmt.Errorf("%sservice.addresses: is missing; give LoadBalancerIP or ExternalIP", at)
		}
		for _, kind := range a.Service.Addresses {
			if kind != LoadBalancerIP && kind != ExternalIP {
				return fmt.Errorf("%sservice.addresses: %q is not supported; give LoadBalancerIP or ExternalIP", at, kind)
			}
		}
		if err := a.Selector.compile(at + "selector"); err != nil {
			return err
		}
	}
	return nil
}
