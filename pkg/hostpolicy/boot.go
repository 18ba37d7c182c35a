package hostpolicy

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const ipcacheTimeout = 5 * time.Second

// bootMarker is a directory that exists until the connections from before the agent's start are judged.
// It is on the bpffs, so it outlives an agent that dies before that.
func (e *Enforcer) bootMarker() string { return filepath.Join(e.Root.Path, ownDir, "unjudged") }

// detectBoot finds out whether a node that had a host policy has been without its programs.
func (e *Enforcer) detectBoot() error {
	if e.Addresses == nil {
		return nil
	}
	if hadPolicy := e.record.GraceOver || !e.record.GraceEnds.IsZero(); hadPolicy && !Attached(e.Root.Path) {
		if err := e.Root.MkdirAll(e.bootMarker()); err != nil {
			return fmt.Errorf("note that the node was without its host policy: %w", err)
		}
	}

	_, err := os.Lstat(e.bootMarker())
	e.unjudged.Store(err == nil)
	return nil
}

// judgeBootConnections resets the denied TCP connections once after a boot, as soon as the policy is in
// force. The programs pass every open connection, because they cannot know which side opened it.
func (e *Enforcer) judgeBootConnections(ctx context.Context) {
	if !e.unjudged.Load() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, ipcacheTimeout)
	defer cancel()
	err := e.Addresses.WaitSynced(ctx) // before the lock, which new identities need

	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.attached || e.failure != nil || (e.flags.On && e.state == nil) {
		return
	}

	if err == nil && e.flags.On && !e.flags.Audit {
		err = e.resetDenied()
	}
	if err == nil {
		err = os.RemoveAll(e.bootMarker())
	}

	e.unjudged.Store(err != nil)
	e.tell("boot", "denied TCP connections from before the agent's start may be open",
		"end them, or use a kernel with CONFIG_INET_DIAG_DESTROY; the agent tries again by itself", err)
}

// resetDenied resets the connections that the policy in force would not let begin. e.mu is held.
func (e *Enforcer) resetDenied() error {
	connections, err := nfct.Sockets()
	for _, c := range connections {
		if e.allows(c) {
			continue
		}
		if failed := c.Reset(); failed != nil {
			err = cmp.Or(err, failed)
			continue
		}
		e.Log.Info("The host policy denies a connection from before the agent's start; it is reset",
			"local", c.Local.String(), "peer", c.Peer.String(), "inbound", c.Inbound)
	}
	return err
}

func (e *Enforcer) allows(c nfct.Socket) bool {
	if c.Mark == attach.AgentMark || c.Peer.Addr().IsLoopback() || c.Peer.Addr() == c.Local.Addr() {
		return true
	}

	direction, port := types.Egress, c.Peer.Port()
	if c.Inbound {
		direction, port = types.Ingress, c.Local.Port()
	}
	peer := e.Addresses.Lookup(c.Peer.Addr())
	if peer.Identity == identity.ReservedClosed {
		return false
	}
	return e.state.Decide(direction, peer.Identity, peer.PrefixIdentity, wtypes.ProtoTCP, port).Verdict == types.Allow
}
