package writer

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/types"
)

// rig plays the recorder, the API server and the clock.
type rig struct {
	*Writer
	start            time.Time
	age              time.Duration
	rows             history.Set
	stored           copies.Object
	writes           []time.Duration
	failure          error
	leaving, drained bool
}

func newRig() *rig {
	r := &rig{start: time.Now().Add(-time.Hour)}
	r.stored.Spec.MaxBytes = 64 << 10
	r.restart()
	return r
}

func (r *rig) restart() {
	r.Writer = &Writer{Node: "n1", Recorder: r, Objects: r, Warnings: health.New()}
	r.IsLeaving = func() bool { return r.leaving }
	r.IsDrained = func() bool { return r.drained }
}

func (r *rig) now() time.Time          { return r.start.Add(r.age) }
func (r *rig) NewRows() uint64         { return uint64(len(r.rows.Rows())) }
func (r *rig) Restore(*history.Record) {}

func (r *rig) Snapshot() *history.Record {
	self := history.Coverage{Node: "n1", Watched: []history.Interval{{From: r.start, To: r.now()}}}
	return &history.Record{Until: r.now(), Nodes: []history.Coverage{self}, Set: r.rows}
}

func (r *rig) Patch(_ context.Context, _ copies.Object, _ string, value any) (copies.Object, error) {
	if written, isWrite := value.(copies.Copy); isWrite && r.failure == nil {
		r.stored.Copy = written
		r.writes = append(r.writes, r.age)
	}
	return r.stored, r.failure
}

func (r *rig) pass(d time.Duration) {
	for end := r.age + d; r.age < end; r.age += tick {
		r.Step(context.Background(), r.now())
	}
}

func (r *rig) exit(t *testing.T) {
	require.NoError(t, r.sync(t.Context(), r.now(), true))
	r.restart()
}

// visit records a call of an outside client.
func (r *rig) visit(client byte, port uint16) {
	addr := netip.AddrFrom4([4]byte{198, 51, 100, client})
	from := &history.End{Labels: []string{"reserved:world-ipv4"}, Prefix: netip.PrefixFrom(addr, 32)}
	to := &history.End{Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}, Workload: "Deployment/web"}
	r.rows.Add(history.Row{
		Key:     history.Key{From: from, To: to, Protocol: types.ProtoTCP, Port: port, Ingress: true, Outcome: history.Allowed},
		First:   r.now(),
		Last:    r.now(),
		Days:    1,
		Example: history.Example{FromAddr: addr, ToAddr: netip.MustParseAddr("10.0.0.1")},
	})
}

func TestNewConnectionsAreWrittenEveryTenMinutesAndKnownOnesDaily(t *testing.T) {
	r := newRig()
	for port := range uint16(15) {
		r.visit(1, 80+port)
		r.pass(time.Minute)
	}
	for range 30 {
		r.visit(1, 80)
		r.pass(time.Hour)
	}

	assert.Equal(t, []time.Duration{0, time.Minute, 11 * time.Minute, 21 * time.Minute, 24*time.Hour + 21*time.Minute}, r.writes)
}

func TestARestartWritesOnlyWhatIsNew(t *testing.T) {
	r := newRig()
	r.visit(1, 80)
	for range 3 {
		r.pass(time.Hour)
		r.exit(t)
	}
	require.Len(t, r.writes, 2)

	r.visit(1, 81)
	r.exit(t)
	assert.Len(t, r.writes, 3)
	assert.False(t, r.stored.Copy.Drained)
}

func TestACopyGetsANewDenialSoonAndItsLastAttemptAtTheExit(t *testing.T) {
	r := newRig()
	pod := &history.End{Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}, Workload: "CronJob/report"}
	deny := func() {
		r.rows.Add(history.Row{
			Key:     history.Key{From: pod, To: pod, Protocol: types.ProtoTCP, Port: 80, Outcome: history.Denied},
			First:   r.now(),
			Last:    r.now(),
			Days:    1,
			Example: history.Example{FromAddr: netip.MustParseAddr("10.0.0.1"), ToAddr: netip.MustParseAddr("10.0.0.2")},
		})
	}
	r.pass(time.Hour)

	deny()
	r.pass(2 * time.Minute)
	require.Len(t, r.copiedRecord(t).Rows(), 1, "the node may die without a last write")
	writes := len(r.writes)

	r.pass(3 * time.Hour)
	deny()
	attempt := r.now()
	r.pass(time.Minute)
	require.Len(t, r.writes, writes, "a repeated denial causes no write while the agent runs")

	r.exit(t)
	assert.WithinDuration(t, attempt, r.copiedRecord(t).Rows()[0].Last, time.Millisecond)
	r.exit(t)
	assert.Len(t, r.writes, writes+1)
}

func TestACopyIsCompleteOnlyWhileItsNodeIsDrained(t *testing.T) {
	r := newRig()
	r.drained = true
	r.pass(time.Hour)
	require.False(t, r.stored.Copy.Drained, "the node is only empty")

	r.leaving = true
	r.pass(time.Hour)
	require.True(t, r.stored.Copy.Drained)
	require.Len(t, r.writes, 3)

	r.restart()
	r.leaving, r.drained = false, false
	r.pass(tick)
	require.False(t, r.stored.Copy.Drained)
}

func TestVisitorsOfAPublicPortLeaveNoAddressAndCauseNoWrite(t *testing.T) {
	const partner = 250
	r := newRig()
	r.visit(partner, 22)
	for client := range byte(200) {
		if r.visit(client, 443); client > maxClients {
			r.pass(time.Minute)
		}
	}
	require.Len(t, r.writes, 2)

	record, err := copies.Unpack(r.stored.Copy.Record)
	require.NoError(t, err)
	var clients []string
	for _, row := range record.Rows() {
		clients = append(clients, row.From.Prefix.String(), row.Example.FromAddr.String())
	}
	assert.Equal(t, []string{"198.51.100.250/32", "198.51.100.250", "0.0.0.0/0", "192.0.2.0"}, clients)
}

func TestALastingFailureWarnsAndIsRepeated(t *testing.T) {
	r := newRig()
	warns := func() bool {
		return slices.ContainsFunc(r.Warnings.List(), func(w health.Warning) bool { return w.Code == codeUncopied })
	}
	r.pass(time.Hour)

	r.failure = errors.New("etcd is full")
	r.visit(1, 80)
	r.pass(5 * time.Minute)
	require.False(t, warns())
	r.pass(10 * time.Minute)
	require.True(t, warns())

	r.failure = nil
	r.pass(time.Minute)
	assert.False(t, warns())
	assert.Len(t, r.writes, 3)
}

func TestAnEmptyNodeThatTakesPodsIsNotDrained(t *testing.T) {
	r := newRig()
	r.leaving, r.drained = true, true
	r.pass(tick)
	require.True(t, r.stored.Copy.Drained)

	r.leaving = false
	r.pass(tick)
	assert.False(t, r.stored.Copy.Drained, "the taint is withdrawn")
	r.exit(t)
	assert.False(t, r.stored.Copy.Drained, "the agent has stopped")
}

func (r *rig) copiedRecord(t *testing.T) *history.Record {
	record, err := copies.Unpack(r.stored.Copy.Record)
	require.NoError(t, err)
	return record
}

func TestABriefPodOnADrainedNodeIsCopiedAtOnce(t *testing.T) {
	r := newRig()
	r.leaving, r.drained = true, true
	r.pass(tick)

	r.visit(1, 80)
	r.pass(tick)
	assert.Len(t, r.copiedRecord(t).Rows(), 1)
}

func TestANewNodeLeavesATraceAsSoonAsItHasAnObject(t *testing.T) {
	r := newRig()
	r.failure = errors.New("not found")
	r.pass(tick)

	r.failure = nil
	r.pass(tick)
	assert.Len(t, r.copiedRecord(t).Nodes, 1)
}

func TestTheExitWritesToAnObjectThatCameLate(t *testing.T) {
	r := newRig()
	r.start = time.Now()
	r.failure = errors.New("not found")
	r.visit(1, 80)
	r.pass(time.Minute)

	r.failure = nil
	ended, end := context.WithCancel(t.Context())
	end()
	r.Run(ended)
	assert.Len(t, r.copiedRecord(t).Rows(), 1)
}
