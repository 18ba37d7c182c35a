package recorder

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

const syn, ack = 0x02, 0x10

// dropped returns a denied segment, or a datagram if it has no flags.
func dropped(from *flow.End, fromPort uint16, to *flow.End, toPort uint16, flags flow.TCPFlags) *flow.Flow {
	f := verdict(toPort)
	f.Type, f.Reason = flow.Drop, drop.Policy
	f.Verdict = policytypes.Deny
	f.Source.End, f.Source.Port = from, fromPort
	f.Destination.End = to

	f.TCPFlags = flags
	if flags == 0 {
		f.Protocol = types.ProtoUDP
	}
	return f
}

func TestALateReplyIsNoCall(t *testing.T) {
	isRecorded := func(f *flow.Flow) (found bool) {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, node{}, 1, t.TempDir())
			lookup := verdict(53)
			lookup.Protocol = types.ProtoUDP
			radius := verdict(1812)
			radius.Protocol = types.ProtoUDP
			for _, f := range []*flow.Flow{lookup, radius, verdict(5432), verdict(50051), f} {
				r.Observe(f)
			}
			found = len(r.Rows()) == 5
		})
		return found
	}

	assert.False(t, isRecorded(dropped(db, 53, web, 41000, 0)), "an answer of a name server")
	assert.False(t, isRecorded(dropped(db, 5432, web, 2000, ack)), "a segment of a server")
	assert.False(t, isRecorded(dropped(db, 5432, pod("Deployment/next"), 41000, ack)), "the address has another pod")

	assert.True(t, isRecorded(dropped(db, 5432, web, 41000, syn)), "a call back")
	assert.True(t, isRecorded(dropped(web, 41000, db, 50051, ack)), "an open connection that is cut")
	assert.True(t, isRecorded(dropped(db, 53, web, 53, 0)), "peers that use one port")
	assert.True(t, isRecorded(dropped(db, 53, web, 8125, 0)), "a server calls a port of its client")
	assert.True(t, isRecorded(dropped(db, 2000, web, 51820, 0)), "a datagram to a high port")

	passed := func(f *flow.Flow) *flow.Flow {
		allowed := verdict(f.Destination.Port)
		allowed.Source, allowed.Destination = f.Source, f.Destination
		allowed.Protocol, allowed.TCPFlags = f.Protocol, f.TCPFlags
		return allowed
	}
	assert.False(t, isRecorded(passed(dropped(db, 1812, web, 45678, 0))), "an answer that no policy has stopped")
	assert.False(t, isRecorded(passed(dropped(db, 6379, pod("Deployment/next"), 46438, ack))), "a segment for a deleted client")
	assert.True(t, isRecorded(passed(dropped(web, 41000, db, 50052, ack))), "a segment of a client that was adopted late")
}

func TestTheAnswerToAQueryFromBeforeTheRecordIsNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, node{}, 1, t.TempDir())
		answer := verdict(41000)
		answer.Protocol, answer.Source.Port = types.ProtoUDP, 53

		r.Observe(answer)
		assert.Empty(t, r.Rows())

		call := *answer
		call.Source.Port = 2000
		r.Observe(&call)
		assert.Len(t, r.Rows(), 1)
	})
}

func TestAScanLeavesRoomInTheInbox(t *testing.T) {
	r := newRecorder(node{}, 1, t.TempDir())
	for port := range uint16(65_000) {
		r.Observe(dropped(web, 41000, db, port+1, syn))
	}
	r.Observe(dropped(db, 41000, web, 80, syn))

	waiting, lost := r.inbox.take()
	assert.Same(t, db, waiting[len(waiting)-1].flow.Source.End)
	assert.EqualValues(t, 65_001-len(waiting), lost)
}
