package upkeep

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Damage is a set of things that may have been damaged.
type Damage uint8

// The kinds of damage.
const (
	DamageHooks Damage = 1 << iota // filters or qdiscs of a link
	DamageLink                     // state of a link, or a host route through it
	DamageNode                     // addresses, other routes, routing rules, forwarding
	DamageRules                    // nftables
	DamageFiles                    // pins and configuration files; no Listener reports these
)

// Alarm is a notice that may concern an object of Weir.
type Alarm struct {
	Damage Damage
	Link   int    // index, for DamageHooks and DamageLink; 0: any link
	Who    string // the process that made the change; empty: not known
}

// Listener receives alarms.
type Listener struct {
	socket *os.File
	buffer []byte
	decode func(syscall.NetlinkMessage) Alarm
	lost   Damage // to report after an overflow
}

// ListenNetwork listens for damage to hooks, links, addresses, forwarding, routing rules, and the routes of a protocol.
func ListenNetwork(routeProtocol uint8) (*Listener, error) {
	box, err := networkNotices(onlyDamage(routeProtocol))
	if err != nil {
		return nil, err
	}
	return listen(box, decodeNetwork, DamageHooks|DamageLink|DamageNode), nil
}

// ListenFilter listens for transactions of nftables that mention Weir in a name or a comment, or that change
// a chain or a rule which is not kube-proxy's.
func ListenFilter() (*Listener, error) {
	box, err := FilterNotices()
	if err != nil {
		return nil, err
	}
	return listen(box, new(transaction).decode, DamageRules), nil
}

func listen(b *Box, decode func(syscall.NetlinkMessage) Alarm, lost Damage) *Listener {
	_ = unix.SetsockoptInt(b.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 1<<20) // a smaller buffer only overflows sooner
	return &Listener{os.NewFile(uintptr(b.fd), "netlink"), make([]byte, 16<<10), decode, lost}
}

// Next waits for alarms. After Close it fails with os.ErrClosed.
func (l *Listener) Next() (alarms []Alarm, err error) {
	for len(alarms) == 0 {
		n, err := l.socket.Read(l.buffer)
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return nil, fmt.Errorf("read the kernel's notices: %w", err)
		}
		messages, cut := syscall.ParseNetlinkMessage(l.buffer[:n])
		if err != nil || cut != nil {
			return []Alarm{{Damage: l.lost}}, nil
		}
		for _, m := range messages {
			if a := l.decode(m); a.Damage != 0 {
				alarms = append(alarms, a)
			}
		}
	}
	return alarms, nil
}

// Close closes the socket and ends a running Next.
func (l *Listener) Close() error { return l.socket.Close() }

func decodeNetwork(m syscall.NetlinkMessage) Alarm {
	a := Alarm{Damage: DamageNode, Who: process(m.Header.Pid, "")}
	if len(m.Data) < unix.SizeofRtMsg {
		return a
	}
	index := int(binary.NativeEndian.Uint32(m.Data[4:])) // of struct tcmsg and struct ifinfomsg
	switch m.Header.Type {
	case unix.RTM_DELQDISC, unix.RTM_NEWTFILTER, unix.RTM_DELTFILTER, unix.RTM_DELCHAIN:
		a.Damage, a.Link = DamageHooks, index
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		a.Damage, a.Link = DamageLink, index
	case unix.RTM_NEWROUTE: // the link of the replaced route is not told
		a.Damage = DamageLink | DamageNode
	case unix.RTM_DELROUTE:
		attrs := attributes(m.Data[unix.SizeofRtMsg:])
		if device := attrs[unix.RTA_OIF]; len(device) == 4 && attrs[unix.RTA_GATEWAY] == nil && nl.DeserializeRtMsg(m.Data).Type == unix.RTN_UNICAST {
			a.Damage, a.Link = DamageLink, int(binary.NativeEndian.Uint32(device))
		}
	}
	return a
}

// transaction follows the messages of nftables. The last one of a transaction names the process.
type transaction struct{ isAlarming bool }

func (t *transaction) decode(m syscall.NetlinkMessage) (a Alarm) {
	if m.Header.Type&0xff != unix.NFT_MSG_NEWGEN || len(m.Data) < nl.SizeofNfgenmsg {
		t.isAlarming = t.isAlarming || bytes.Contains(m.Data, []byte("weir")) || changesFirewall(m)
		return a
	}
	if t.isAlarming {
		a.Damage, t.isAlarming = DamageRules, false
		if attrs := attributes(m.Data[nl.SizeofNfgenmsg:]); len(attrs[unix.NFTA_GEN_PROC_PID]) == 4 {
			a.Who = process(binary.BigEndian.Uint32(attrs[unix.NFTA_GEN_PROC_PID]), unix.ByteSliceToString(attrs[unix.NFTA_GEN_PROC_NAME]))
		}
	}
	return a
}

// changesFirewall reports whether a message is about a chain or a rule outside those of kube-proxy, which changes
// its own with each backend. The elements of a set do not count, because a rule is judged without them.
func changesFirewall(m syscall.NetlinkMessage) bool {
	var chainName uint16
	switch m.Header.Type & 0xff {
	case unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_DELCHAIN:
		chainName = unix.NFTA_CHAIN_NAME
	case unix.NFT_MSG_NEWRULE, unix.NFT_MSG_DELRULE:
		chainName = unix.NFTA_RULE_CHAIN
	default:
		return false
	}

	attrs := attributes(m.Data[min(nl.SizeofNfgenmsg, len(m.Data)):])
	table := unix.ByteSliceToString(attrs[unix.NFTA_RULE_TABLE]) // NFTA_CHAIN_TABLE is the same
	return table != "kube-proxy" && !bytes.HasPrefix(attrs[chainName], []byte("KUBE-"))
}

func attributes(data []byte) map[uint16][]byte {
	list, _ := nl.ParseRouteAttr(data) // none after an error
	values := map[uint16][]byte{}
	for _, a := range list {
		values[a.Attr.Type] = a.Value
	}
	return values
}

// process describes the sender of a request. The first netlink socket of a process has its pid
// as the port; further ones have negative ports.
func process(port uint32, name string) string {
	if int32(port) <= 0 || int(port) == os.Getpid() {
		return ""
	}
	if name == "" {
		comm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", port)) // it may have ended
		name = string(comm)
	}
	return strings.TrimSpace(fmt.Sprintf("process %d %s", port, name))
}
