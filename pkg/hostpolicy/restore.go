package hostpolicy

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const codeStored = "host-policy-stored"

// Restored is the result of Restore, for the Enforcer.
type Restored struct {
	inForce bool
	failure error
}

// restoredMarker is a directory that exists until the programs of Restore are replaced.
func restoredMarker(bpfRoot string) string { return filepath.Join(bpfRoot, ownDir, "restored") }

// Restore enforces the policy that the node had before a reboot, until an Enforcer starts. It needs
// no source, and not p.Shared. It leaves the programs of an earlier Enforcer alone.
func Restore(ctx context.Context, s Settings, p Programs) *Restored {
	_, err := os.Lstat(restoredMarker(p.Root.Path))
	attached := Attached(p.Root.Path)
	if attached && err != nil {
		return &Restored{}
	}

	var stored snapshot
	if damage := atomicfile.Load(s.snapshotPath(), stored.decode); damage != nil {
		return &Restored{attached, damage}
	}
	if stored.Lines == nil {
		return &Restored{inForce: attached}
	}

	e := Enforcer{Config: Config{Settings: s, Log: p.Log, Root: p.Root}}
	e.load()
	if err = errors.Join(p.Root.MkdirAll(e.bootMarker()), p.Root.MkdirAll(restoredMarker(p.Root.Path))); err == nil {
		err = stored.enforce(ctx, p, e.wanted(), s.TunnelPort)
	}
	return &Restored{attached || err == nil, err}
}

// enforce attaches programs with maps of their own, so that no former number reaches the policies of
// pods. Only the links stay pinned; the kernel frees the rest when these are replaced.
func (s *snapshot) enforce(ctx context.Context, p Programs, flags lxcmap.Host, tunnelPort uint16) (err error) {
	p.linkRoot = new(p.Root)
	p.Root.Path = filepath.Join(restoredMarker(p.Root.Path), "pins")
	p.StateDir = filepath.Join(p.StateDir, ownDir, "restored")
	unpin := func() error { return errors.Join(os.RemoveAll(p.Root.Path), os.RemoveAll(p.StateDir)) }
	if err := errors.Join(unpin(), p.linkRoot.MkdirAll(p.Root.Path)); err != nil {
		return err
	}

	const small = 4096
	maps, err := pinned.Open(p.Root, pinned.Sizes{
		IPCacheEntries: uint32(len(s.Peers)) + small,
		CTEntries:      small,
		BackendEntries: small,
		EventBytes:     1 << 16,
		Policies:       policymap.Limits{Slots: 4, Entries: policymap.MaxEntries, Spares: 1},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close(), maps.Close(), unpin()) }()

	peers := map[netip.Prefix]ipcachemap.Entry{}
	for _, peer := range s.Peers {
		peers[peer.Prefix] = ipcachemap.Entry{Identity: peer.Identity, PrefixIdentity: peer.PrefixIdentity}
	}
	slot, err := maps.Slots.Acquire(slotGroup, 1, s.kernelLines())
	if err != nil {
		return err
	}
	if err := errors.Join(
		maps.IPCache.Upsert(peers),
		maps.Config.SetPolicy(lxcmap.NodeID, slot, maps.Config.NextRevision()),
		maps.Config.SetHost(flags),
	); err != nil {
		return err
	}

	p.Shared = maps.Named
	_, err = p.Attach(ctx, tunnelPort)
	return err
}

// adoptRestored reports the result of Restore.
func (e *Enforcer) adoptRestored() {
	if e.Restored == nil {
		return
	}

	const next = "the other warnings say what the agent waits for"
	e.restored = e.Restored.inForce
	switch {
	case e.Restored.failure != nil:
		e.Warnings.Set(health.Warning{
			Code:   codeStored,
			Breaks: health.BreaksEnforcement,
			Text: "the node may be open until its sources are read, because its stored host policy cannot be used: " +
				e.Restored.failure.Error(),
			Next: next,
		})
	case e.restored:
		e.Warnings.Set(health.Warning{
			Code: codeStored,
			Text: "the host policy from before the reboot applies until all sources are read; " +
				"it knows no pods, and no nodes that have come since",
			Next: next,
		})
	}
}

// keepsRestored reports whether the programs of Restore must stay, because the kernel does not have the
// whole present policy, or the addresses of its peers. Repair asks again.
func (e *Enforcer) keepsRestored(ctx context.Context) bool {
	e.mu.Lock()
	restored := e.restored
	incomplete := e.failure != nil
	e.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, ipcacheTimeout)
	defer cancel()
	return restored && (incomplete || e.Addresses.WaitSynced(ctx) != nil)
}

// forgetRestored notes that the Enforcer's own programs run. e.mu is held.
func (e *Enforcer) forgetRestored() error {
	if e.Restored == nil {
		return nil
	}
	e.restored = false
	e.Warnings.Clear(codeStored, "")
	return os.RemoveAll(restoredMarker(e.Root.Path))
}
