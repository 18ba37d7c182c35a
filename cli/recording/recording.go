package recording

import (
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Recording is a history, or events with the rows that they make.
type Recording struct {
	Record   *history.Record
	Events   *traffic.Events      // nil for a history
	Cluster  *inventory.Inventory // may be nil
	Warnings []string

	source string                // the flag or argument that makes weir policy suggest read it again
	joined []*traffic.Connection // see connections

	engine  otherengine.Engine
	blocked staged.BlockedCalls // by that engine; Record has them as denied

	outsideClientsAreWorld func() bool // asks the agents; nil: there are none
}

func newRecordingOfEvents() Recording {
	return Recording{Record: &history.Record{}, Events: &traffic.Events{}}
}

// addEvent adds an event to its row, and to Events unless it is older than a time.
func (in *Recording) addEvent(e *gen.Event, since time.Time) {
	if row, ok := history.RowOf(e, func(string) bool { return true }); ok {
		in.Record.Add(row)
	}
	if since.IsZero() || !e.Time.Before(since) {
		in.Events.Add(e)
	}
}

// connections returns those with an end in a namespace; empty: all. Every call must name the same one.
func (in *Recording) connections(namespace string) []*traffic.Connection {
	if in.joined == nil {
		in.joined = slices.DeleteFunc(in.Cluster.Connections(in.Record), func(c *traffic.Connection) bool {
			return !touchesNamespace(c.From, c.To, namespace)
		})

		// The user has reviewed the rules of a learner, and may have removed some.
		all := len(in.joined)
		in.joined = slices.DeleteFunc(in.joined, func(c *traffic.Connection) bool { return c.ByLearning })
		if learned := all - len(in.joined); learned > 0 {
			in.Warnings = append(in.Warnings, "this leaves out "+spell.Count(learned, "connection")+" that last passed by weir policy learn")
		}
	}
	return in.joined
}

// isBlocked reports whether an event is of a call that the second engine blocks.
func (in *Recording) isBlocked(e *gen.Event) bool {
	if len(in.blocked) == 0 {
		return false
	}
	row, ok := history.RowOf(e, func(string) bool { return true })
	return ok && in.blocked.Has(&row)
}

// touchesNamespace takes an empty namespace for all.
func touchesNamespace(from, to *history.End, namespace string) bool {
	return namespace == "" || from.Namespace() == namespace || to.Namespace() == namespace
}

// startedAt is by the clock of the API server. Comparing that with those of the nodes is good enough for a warning.
func startedAt(pod inventory.Pod) time.Time { return pod.CreationTimestamp.Time }
