package hostpolicy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// kernel checks after every write that the flag is set only with a word that names a filled slot.
type kernel struct {
	t              require.TestingT
	slots          map[uint32][]policymap.Line
	slot, revision uint32
	last           uint32 // of slots and revisions
	flags          lxcmap.Host
	changed        bool // the results of Attach
	failure        error
}

func newKernel(t require.TestingT) *kernel {
	return &kernel{t: t, slots: map[uint32][]policymap.Line{}}
}

func (k *kernel) check() error {
	require.True(k.t, !k.flags.On || k.slots[k.slot] != nil, "the flag is set, but slot %d is empty", k.slot)
	return nil
}

func (k *kernel) Policy(uint16) (uint32, uint32, error)        { return k.slot, k.revision, nil }
func (k *kernel) NextRevision() uint32                         { k.last++; return k.last }
func (k *kernel) Host() (lxcmap.Host, error)                   { return k.flags, nil }
func (k *kernel) SetHost(h lxcmap.Host) error                  { k.flags = h; return k.check() }
func (k *kernel) Adopt(uint32, string) error                   { return nil }
func (k *kernel) Release(n uint32, _ string) error             { delete(k.slots, n); return k.check() }
func (k *kernel) Attach(context.Context, uint16) (bool, error) { return k.changed, k.failure }

func (k *kernel) SetPolicy(_ uint16, slot, revision uint32) error {
	k.slot, k.revision = slot, revision
	return k.check()
}

func (k *kernel) Acquire(_ string, _ uint64, lines []policymap.Line) (uint32, error) {
	k.slots[k.NextRevision()] = lines
	return k.last, nil
}

func (k *kernel) Update(n uint32, _ string, _ uint64, lines []policymap.Line) (uint32, error) {
	if len(lines) == len(k.slots[n]) {
		return k.Acquire("", 0, lines)
	}
	k.slots[n] = lines
	return n, nil
}

// retried does what Run does a second later.
func retried(e *Enforcer) {
	if !e.unselected.IsZero() {
		e.unselected = e.unselected.Add(-retry)
	}
	e.update()
}

// enforcing returns a started agent whose node admits port 22.
func enforcing(t *testing.T) (*kernel, *Enforcer) {
	k := newKernel(t)
	e := k.agent(Settings{Mode: Enforce, DataDir: t.TempDir()})
	label(e, "edge")
	put(t, e, "edge", 22)
	e.Start(t.Context())
	return k, e
}

// agent makes an Enforcer as the agent does, and does not start it.
func (k *kernel) agent(s Settings) *Enforcer {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(k.t, err)
	repo, err := repository.New(repository.Config{})
	require.NoError(k.t, err)
	s.Node = "n1"
	e, err := New(Config{Settings: s, Log: slog.New(slog.DiscardHandler), Warnings: health.New(), Policies: repo, Tables: rows,
		Lost: func(labels.LabelArray) error { return nil }, Words: k, Slots: k, Programs: k})
	require.NoError(k.t, err)
	return e
}

// put stores a policy for the nodes with a role, which admits one port.
func put(t require.TestingT, e *Enforcer, role string, port int) {
	objects, err := k8s.Decode(fmt.Appendf(nil, `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: %s},
  spec: {nodeSelector: {matchLabels: {role: %[1]s}}, ingress: [{toPorts: [{ports: [{port: "%d"}]}]}]}}`, role, port), "")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)
	_, err = e.Policies.ReplaceByResource(role, policies)
	require.NoError(t, err)
}

// label does what Run does after a change of the Node object.
func label(e *Enforcer, role string) {
	txn := e.Tables.Write()
	txn.PutNode(&workload.Node{Name: "n1", Labels: map[string]string{"role": role}})
	txn.Commit()
	if e.running {
		e.update()
	}
}

func TestG16T20LabelsAndPoliciesInAnyOrder(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		k, dir, role := newKernel(r), t.TempDir(), ""
		roles := rapid.SampledFrom([]string{"edge", "db", "plain"})
		for range 3 {
			if rapid.Bool().Draw(r, "reboot") {
				k = newKernel(r)
			}
			e := k.agent(Settings{Mode: Enforce, DataDir: dir})
			events := []func(){func() { e.Start(t.Context()) }, func() { put(r, e, "edge", 22) }, func() { put(r, e, "db", 5432) }}
			for range rapid.IntRange(0, 2).Draw(r, "labels") { // with none, the last known ones count
				events = append(events, func() { role = roles.Draw(r, "role"); label(e, role) })
			}
			for _, event := range rapid.Permutation(events).Draw(r, "order") {
				event()
			}
			retried(e)
			require.Equal(r, lxcmap.Host{On: role == "edge" || role == "db"}, k.flags)
			if !k.flags.On {
				require.Empty(r, k.slots)
				continue
			}
			want, err := e.Policies.Resolve(policy.Subject{Identity: 1, Labels: types.NodeLabels(map[string]string{"role": role})})
			require.NoError(r, err)
			require.Len(r, k.slots, 1)
			require.ElementsMatch(r, endpoint.KernelLines(want.State), k.slots[k.slot])
		}
	})
}

func TestOnlyTheFirstPolicyGetsTheGrace(t *testing.T) {
	dir := t.TempDir()
	audits := func(mode Mode, grace time.Duration) bool { // after a reboot
		k := newKernel(t)
		e := k.agent(Settings{Mode: mode, Grace: grace, DataDir: dir})
		label(e, "edge")
		e.Start(t.Context())
		put(t, e, "edge", 22)
		require.Equal(t, mode != Off, k.flags.On)
		return k.flags.Audit
	}
	require.True(t, audits(Enforce, time.Hour))
	require.True(t, audits(Enforce, time.Hour))
	require.False(t, audits(Enforce, 0))
	require.False(t, audits(Enforce, time.Hour))
	require.True(t, audits(Audit, 0))
	require.False(t, audits(Off, time.Hour))
	require.True(t, audits(Enforce, time.Hour))
	require.NoError(t, os.WriteFile(filepath.Join(dir, FileName), []byte("damaged"), 0o600))
	require.False(t, audits(Enforce, time.Hour))
}

func TestALostObjectKeepsThePolicyInForce(t *testing.T) {
	k, e := enforcing(t)
	slot := k.slot

	e = k.agent(e.Settings)
	e.Lost = func(labels.LabelArray) error { return errors.New("it cannot be read") }
	e.Start(t.Context())
	require.Equal(t, slot, k.slot)
	require.True(t, k.flags.On)
	require.Contains(t, e.Warnings.List()[0].Text, "even if policies are changed or deleted: it cannot be read")

	rebooted := newKernel(t).agent(e.Settings)
	rebooted.Lost = e.Lost
	rebooted.Start(t.Context())
	require.Contains(t, rebooted.Warnings.List()[0].Text, "the node is open")
}

func TestALostRecordRenewsNoGrace(t *testing.T) {
	k, e := enforcing(t)
	s := e.Settings
	s.Grace = time.Hour
	enforces := func(k *kernel) {
		e := k.agent(s)
		label(e, "edge")
		put(t, e, "edge", 22)
		e.Start(t.Context())
		require.Equal(t, lxcmap.Host{On: true}, k.flags)
	}
	require.NoError(t, os.Remove(e.file()))
	enforces(k)
	require.NoError(t, os.WriteFile(e.file(), []byte("damaged"), 0o600))
	newKernel(t).agent(s) // it dies before Start
	enforces(newKernel(t))
}

func TestARemovalIsNotedAfterAFailedRepair(t *testing.T) {
	k, e := enforcing(t)
	k.failure = errors.New("busy")
	require.False(t, e.attach(t.Context()))
	k.changed, k.failure = true, nil
	require.True(t, e.attach(t.Context()))
}

func TestTheLastPolicyIsWithdrawnOnTheRetry(t *testing.T) {
	k, e := enforcing(t)
	_, err := e.Policies.DeleteByResource("edge")
	require.NoError(t, err)
	require.True(t, k.flags.On, "the same scan may still change the label")
	require.Len(t, e.again, 1)
	require.Error(t, e.enforced(), "the prefixes of the slot must stay")
	retried(e)
	require.False(t, k.flags.On)
	require.NoError(t, e.enforced())
}

func TestAChangeInPlaceGetsANewRevision(t *testing.T) {
	k, e := enforcing(t)
	slot, revision := k.slot, k.revision
	_, policies := e.Policies.Policies()
	more := *policies[0]
	more.Rules = slices.Clone(more.Rules)
	more.Rules[0].Ports = append(slices.Clone(more.Rules[0].Ports), types.Port{Proto: more.Rules[0].Ports[0].Proto, Port: 443})
	_, err := e.Policies.ReplaceByResource("edge", []*types.Policy{&more})
	require.NoError(t, err)
	require.Equal(t, slot, k.slot)
	require.Greater(t, k.revision, revision)
}

func TestOnlyANodeThatDeniesByThePresentPolicyEnforces(t *testing.T) {
	for s, want := range map[Settings]bool{{Mode: Off}: false, {Mode: Audit}: false, {Mode: Enforce, Grace: time.Hour}: false, {Mode: Enforce}: true} {
		s.DataDir = t.TempDir()
		e := newKernel(t).agent(s)
		require.False(t, e.Enforces(), "before the start")
		e.Start(t.Context())
		label(e, "edge")
		put(t, e, "edge", 22)
		require.Equal(t, want, e.Enforces(), "%+v", s)
		e.Lost = func(labels.LabelArray) error { return context.Canceled }
		label(e, "edge")
		require.False(t, e.Enforces(), "after a failure")
	}
}
