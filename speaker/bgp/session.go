package bgp

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/apiutil"
	packet "github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/osrg/gobgp/v4/pkg/server"

	"github.com/weirnet/weir/pkg/service/speaker"
)

const timeout = 10 * time.Second

// Established is the State of a session that carries routes.
const Established = "established"

// Config of a Session. It must not be logged, because it has the password.
type Config struct {
	speaker.Peering
	Password string
	RouterID netip.Addr
	// OtherNextHop is the node's address in the family that Peer does not have. Prefixes of that family need it.
	OtherNextHop netip.Addr
}

// Routes has the multi-exit discriminator of each prefix.
type Routes map[netip.Prefix]uint32

// NoMED leaves that attribute out.
const NoMED = 0

// Session announces prefixes to one router. One goroutine may use it.
type Session struct {
	config    Config
	server    *server.BgpServer
	announced Routes
}

// Open starts to connect. It takes the first prefixes, because after a graceful restart the router
// drops all routes that the first update lacks.
func Open(config Config, prefixes Routes, restarting bool, log *slog.Logger) (*Session, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	s := &Session{config, server.NewBgpServer(server.LoggerOption(log, &slog.LevelVar{})), Routes{}}
	go s.server.Serve()

	const ipv4Unicast, ipv6Unicast = 0, 1 // gobgp's numbers of the tables
	err := s.server.StartBgp(ctx, &api.StartBgpRequest{Global: &api.Global{
		Asn:        config.LocalASN,
		RouterId:   config.RouterID.String(),
		ListenPort: -1,
		Families:   []uint32{ipv4Unicast, ipv6Unicast},
	}})
	if err == nil {
		err = errors.Join(s.rejectLearnedRoutes(ctx), s.Announce(prefixes))
	}
	if err == nil {
		err = s.server.AddPeer(ctx, &api.AddPeerRequest{Peer: config.peer(restarting)})
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// rejectLearnedRoutes keeps another node's route, which the router may reflect, from displacing this node's.
func (s *Session) rejectLearnedRoutes(ctx context.Context) error {
	own := &api.Policy{Name: "own", Statements: []*api.Statement{{
		Conditions: &api.Conditions{RouteType: api.Conditions_ROUTE_TYPE_LOCAL},
		Actions:    &api.Actions{RouteAction: api.RouteAction_ROUTE_ACTION_ACCEPT},
	}}}
	if err := s.server.AddPolicy(ctx, &api.AddPolicyRequest{Policy: own}); err != nil {
		return err
	}

	return s.server.SetPolicyAssignment(ctx, &api.SetPolicyAssignmentRequest{Assignment: &api.PolicyAssignment{
		Direction:     api.PolicyDirection_POLICY_DIRECTION_IMPORT,
		Policies:      []*api.Policy{own},
		DefaultAction: api.RouteAction_ROUTE_ACTION_REJECT,
	}})
}

func (c Config) peer(restarting bool) *api.Peer {
	graceful := c.GracefulRestart.Enabled
	// The deferral begins now, and a session that opens after its end is no graceful restart. But a router
	// that lacks a family gets no update before that end, so it must come well within the restart time.
	deferral := uint32(min(10, c.GracefulRestart.Seconds/2+1))
	p := &api.Peer{
		Conf:      &api.PeerConf{NeighborAddress: c.Peer.String(), PeerAsn: c.PeerASN, AuthPassword: c.Password},
		Transport: &api.Transport{RemotePort: uint32(c.Transport.PeerPort)},
		Timers: &api.Timers{Config: &api.TimersConfig{
			ConnectRetry:           uint64(c.Timers.ConnectRetry),
			HoldTime:               uint64(c.Timers.Hold),
			KeepaliveInterval:      uint64(c.Timers.KeepAlive),
			IdleHoldTimeAfterReset: 5,
		}},
		GracefulRestart: &api.GracefulRestart{
			Enabled:         graceful,
			RestartTime:     uint32(c.GracefulRestart.Seconds),
			LocalRestarting: graceful && restarting,
			DeferralTime:    deferral,
		},
	}

	if c.EBGPMultihop > 1 {
		p.EbgpMultihop = &api.EbgpMultihop{Enabled: true, MultihopTtl: uint32(c.EBGPMultihop)}
	}
	for afi, wanted := range map[api.Family_Afi]bool{api.Family_AFI_IP: c.IPv4, api.Family_AFI_IP6: c.IPv6} {
		if wanted {
			p.AfiSafis = append(p.AfiSafis, &api.AfiSafi{
				Config:            &api.AfiSafiConfig{Enabled: true, Family: &api.Family{Afi: afi, Safi: api.Family_SAFI_UNICAST}},
				MpGracefulRestart: &api.MpGracefulRestart{Config: &api.MpGracefulRestartConfig{Enabled: graceful}},
			})
		}
	}
	return p
}

// Announce replaces the prefixes. After an error, the next call does the rest.
func (s *Session) Announce(prefixes Routes) error {
	for prefix, med := range prefixes {
		if former, known := s.announced[prefix]; known && former == med {
			continue
		}
		paths, err := s.pathsTo(prefix, med)
		if err == nil {
			_, err = s.server.AddPath(apiutil.AddPathRequest{Paths: paths})
		}
		if err != nil {
			return err
		}
		s.announced[prefix] = med
	}

	for prefix, med := range s.announced {
		if _, wanted := prefixes[prefix]; wanted {
			continue
		}
		paths, _ := s.pathsTo(prefix, med) // it has worked before
		if err := s.server.DeletePath(apiutil.DeletePathRequest{Paths: paths}); err != nil {
			return err
		}
		delete(s.announced, prefix)
	}
	return nil
}

func (s *Session) pathsTo(prefix netip.Prefix, med uint32) ([]*apiutil.Path, error) {
	family, hop := packet.RF_IPv6_UC, netip.IPv6Unspecified() // gobgp replaces it by the session's own address
	if prefix.Addr().Is4() {
		family, hop = packet.RF_IPv4_UC, netip.IPv4Unspecified()
	}
	if hop.Is4() != s.config.Peer.Is4() {
		hop = s.config.OtherNextHop
	}

	nlri, err := packet.NewIPAddrPrefix(prefix)
	if err != nil {
		return nil, err
	}
	reach, err := packet.NewPathAttributeMpReachNLRI(family, []packet.PathNLRI{{NLRI: nlri}}, hop)
	attrs := []packet.PathAttributeInterface{packet.NewPathAttributeOrigin(packet.BGP_ORIGIN_ATTR_TYPE_IGP), reach}
	if med != NoMED {
		attrs = append(attrs, packet.NewPathAttributeMultiExitDisc(med))
	}
	return []*apiutil.Path{{Family: family, Nlri: nlri, Attrs: attrs}}, err
}

// State is the state of a session.
type State struct {
	Name       string // as in RFC 4271, in lower case
	IPv4, IPv6 bool   // the router takes routes of the family
}

// State asks the server.
func (s *Session) State() State {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	state := State{Name: "unknown"} // also after an error
	_ = s.server.ListPeer(ctx, &api.ListPeerRequest{}, func(p *api.Peer) {
		state.Name = strings.ToLower(strings.TrimPrefix(p.GetState().GetSessionState().String(), "SESSION_STATE_"))
		for _, capability := range p.GetState().GetRemoteCap() {
			afi := capability.GetMultiProtocol().GetFamily().GetAfi()
			state.IPv4 = state.IPv4 || afi == api.Family_AFI_IP
			state.IPv6 = state.IPv6 || afi == api.Family_AFI_IP6
		}
	})
	state.IPv4 = state.IPv4 || !state.IPv6 // the default without the capability
	return state
}

// Close makes the router drop the routes at once. A process that wants a graceful restart exits without it.
func (s *Session) Close() { s.server.Stop() }
