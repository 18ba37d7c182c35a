package outside

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/exitmap"
)

// Code is that of the warning about an obstacle.
const Code = "outside-traffic"

const (
	procSys           = "/proc/sys/"
	liberalSetting    = "net/netfilter/nf_conntrack_tcp_be_liberal"
	tcpTimeoutSetting = "net/netfilter/nf_conntrack_tcp_timeout_established"
	udpTimeoutSetting = "net/netfilter/nf_conntrack_udp_timeout_stream"
)

// Exits maintains the programs for outside traffic. It is not safe for concurrent use.
type Exits struct {
	Maps     *exitmap.Maps
	Programs *loader.Optional // of loader.Outside
	Flows    []*ctmap.Map     // of both families

	inForce exitmap.Config // as last written

	sweptRouting uint64 // the routingHash at the last endMoved
}

// InUse reports whether the uplinks need their program. In doubt they keep it.
func (e *Exits) InUse() bool {
	config, err := e.Maps.Config()
	return err != nil || config != exitmap.Config{}
}

// Ensure puts the setting in force, or warns of its obstacle.
func (e *Exits) Ensure(ctx context.Context, s Settings) (r upkeep.Result, err error) {
	if !s.Mode.leavesStack() {
		return r, e.stop(s)
	}

	node, err := readNode()
	if err != nil {
		return r, err
	}
	r.Entries = len(node.routes)
	programs, found := e.prepare(ctx, s, node)
	if found != nil {
		r.Warnings = []health.Warning{{
			Code: Code,
			Text: fmt.Sprintf("outside-traffic is %s, but all packets pass the node's stack, because %s", s.Mode, found.cause),
			Next: found.remedy + ", or set outside-traffic to stack; see https://weirnet.github.io/weir/services/#when-a-node-keeps-to-the-stack",
		}}
		return r, e.stop(s)
	}

	config, err := prepareNetfilter()
	if err != nil {
		return r, errors.Join(err, e.stop(s))
	}
	before := e.inForce
	changed, err := e.start(s, config, programs)
	if changed && err == nil && e.inForce == before {
		r.Note(upkeep.Program, "the maps of outside traffic were changed")
	}

	if failed := e.endMoved(s, node); failed != nil {
		r.Warnings = []health.Warning{{
			Code: Code,
			Text: "open connections keep their address if their route moves to another uplink: " + failed.Error(),
			Next: "run modprobe nf_conntrack_netlink, or set outside-traffic to stack",
		}}
	}
	return r, err
}

// prepare returns the programs by slot, unless there is an obstacle.
func (e *Exits) prepare(ctx context.Context, s Settings, node nodeState) ([]bpf.Program, *obstacle) {
	if found := findObstacle(s, node); found != nil {
		return nil, found
	}

	programs, err := e.Programs.Programs(ctx)
	if err != nil {
		return nil, &obstacle{fmt.Sprintf("the kernel does not take the programs (%v)", err), "boot a kernel whose nf_conntrack has BTF"}
	}
	return programs, nil
}

func (e *Exits) start(s Settings, config exitmap.Config, programs []bpf.Program) (changed bool, _ error) {
	if s.Mode != Bypass {
		if err := e.endBypass(s); err != nil {
			return false, err
		}
	}
	held, err := e.Maps.Config()
	if err != nil {
		return false, err
	}

	// A request may bypass the stack only when its reply can.
	config.Bypass = held.Bypass
	if _, err := e.Maps.SetConfig(config); err != nil {
		return false, err
	}
	if s.Mode != Bypass {
		programs = programs[:exitmap.ReplySlot]
	}
	refilled, err := e.Maps.SetPrograms(programs)
	if err != nil {
		return false, err
	}

	if s.Mode == Bypass && s.PodsReady {
		config.Bypass = exitmap.BypassAll
	}
	e.inForce = config
	_, err = e.Maps.SetConfig(config)
	return refilled || config != held, err
}

func (e *Exits) stop(s Settings) error {
	if err := e.endBypass(s); err != nil {
		return err
	}
	if _, err := e.Maps.SetPrograms(nil); err != nil {
		return err
	}
	e.inForce = exitmap.Config{}
	_, err := e.Maps.SetConfig(e.inForce)
	return err
}

// prepareNetfilter makes conntrack accept segments after a gap, and returns its timeouts.
func prepareNetfilter() (exitmap.Config, error) {
	liberal, err := readNumber(liberalSetting)
	if err == nil && liberal == 0 {
		err = sysctl.Set([]sysctl.Setting{{Name: liberalSetting, Value: "1"}})
	}

	tcp, tcpErr := readNumber(tcpTimeoutSetting)
	udp, udpErr := readNumber(udpTimeoutSetting)
	return exitmap.Config{TCPTimeout: milliseconds(tcp), UDPTimeout: milliseconds(udp)}, errors.Join(err, tcpErr, udpErr)
}

func milliseconds(seconds int64) uint32 { return uint32(min(1000*seconds, math.MaxInt32)) }

func readNumber(setting string) (int64, error) {
	text, err := os.ReadFile(procSys + setting)
	if err != nil {
		return 0, fmt.Errorf("read kernel setting %s: %w", setting, err)
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}
