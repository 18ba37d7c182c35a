package backupmap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
)

// Owner is the flow to whose ends a backup is charged.
type Owner struct {
	Protocol       uint8
	Client, Server netip.AddrPort
}

func endOf(a netip.AddrPort, protocol uint8) end {
	e := end{Addr: rawAddr(a.Addr()), Protocol: protocol, Family: bpf.FamilyV6}
	if a.Addr().Is4() {
		e.Family = bpf.FamilyV4
	}
	binary.BigEndian.PutUint16(e.Port[:], a.Port())
	return e
}

// Put writes a backup, whatever the accounts hold. expires is in seconds of bpf.FlowTime.
func (t Table) Put(padded [40]byte, value [56]byte, o Owner, expires uint32) error {
	b := backup{Expires: expires, Value: value, Client: endOf(o.Client, o.Protocol), Server: endOf(o.Server, o.Protocol)}
	pool := poolOther
	if o.Protocol == unix.IPPROTO_TCP {
		pool = poolTCP
	}
	for i, e := range []end{b.Client, b.Server} {
		b.Account[i] = uint16((2*pool+i)*accountsPerEnd + accountOf(e.Addr))
	}

	if err := t.Delete(padded); err != nil {
		return err
	}
	err := t.m.hash.Update(&key{padded, t.kind}, &b, ebpf.UpdateNoExist)
	if errors.Is(err, ebpf.ErrKeyExist) { // a program has written a newer one
		return nil
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", Name, err)
	}

	t.m.ledger.Used[pool].Add(1)
	for _, account := range b.Account {
		t.m.ledger.Accounts[account].Add(1)
	}
	return nil
}
