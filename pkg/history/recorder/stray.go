package recorder

import (
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

// continuesConnection reports whether the packet of a flow is a TCP segment that opens none.
// Unlike flow.Midstream, it also holds for a SYN-ACK.
func continuesConnection(f *flow.Flow) bool {
	const rst, ack = 0x04, 0x10
	return f.TCPFlags&(rst|ack) != 0
}

// isDNSAnswer reports whether a flow begins with the answer of a name server, as when a pod is adopted after its query.
// Its row would suggest that the pod admits outside clients, because the answer comes from a cluster IP.
func isDNSAnswer(f *flow.Flow) bool {
	return f.Protocol == types.ProtoUDP && f.Source.Port == 53 && f.Destination.Port >= history.FirstClientPort
}

// isLateReply reports whether a packet only answers a connection that has ended. Its row would have the server
// as its client, raise an alarm, and suggest a rule for a port that never comes again. It needs r.mu.
func (r *Recorder) isLateReply(f *flow.Flow, row *history.Row) bool {
	// A datagram does not show whether it answers, and a server may call its own client from its listening port.
	toClientPort := row.Port >= history.FirstClientPort
	mayBeReply := continuesConnection(f) || (f.Protocol == types.ProtoUDP && toClientPort)
	if f.L7 != nil || !mayBeReply || f.Source.Port == row.Port {
		return false
	}
	if r.table.HasPassed(row.Key) { // it is a call, which a new policy may have cut
		return false
	}

	call := history.Row{Key: row.Key, Example: history.Example{ToAddr: f.Source.Addr}}
	call.From, call.To = row.To, row.From
	call.Port = f.Source.Port
	call.Outcome = history.Allowed
	r.table.RestoreNames(&call)

	// Another pod may have the client's address by now, and then no row has the call.
	// But a segment that passes between two high ports may be that of a client which was adopted late.
	isOfServer := row.Outcome == history.Denied || f.Source.Port < history.FirstClientPort
	return r.table.HasPassed(call.Key) || (continuesConnection(f) && toClientPort && isOfServer)
}
