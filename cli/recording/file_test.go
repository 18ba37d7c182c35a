package recording

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

var firstCall = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)

// repeatedCalls returns a file in which a client calls five ports in turn, once a second and from a new port each time.
func repeatedCalls(t *testing.T, events int) []byte {
	peer := func(app, addr string, port int) gen.EventPeer {
		return gen.EventPeer{IP: addr, Port: uint16(port), Labels: []string{"k8s:app=" + app, "k8s:io.kubernetes.pod.namespace=shop"}}
	}

	var file bytes.Buffer
	for i := range events {
		require.NoError(t, json.NewEncoder(&file).Encode(gen.Event{
			Time:        firstCall.Add(time.Duration(i) * time.Second),
			UUID:        fmt.Sprint(i),
			Type:        gen.EventVerdict,
			Verdict:     gen.VerdictAllow,
			Direction:   gen.DirectionEgress,
			Proto:       "TCP",
			Source:      peer("web", "10.0.0.1", 32768+i),
			Destination: peer("db", "10.0.0.2", 80+i%5),
		}))
	}
	return file.Bytes()
}

func TestMemoryFollowsTheDistinctConnections(t *testing.T) {
	const events = 10_000
	file := repeatedCalls(t, events)
	liveBytes := func() int {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}

	before := liveBytes()
	in, err := File{Name: "-", Stdin: bytes.NewReader(file)}.Read()
	require.NoError(t, err)
	assert.Less(t, liveBytes()-before, 50*events, "an event alone has about 1,000 bytes")
	runtime.KeepAlive(file)

	assert.Equal(t, events, in.Events.Count())
	assert.Len(t, in.Events.Series(), 5)
}

func TestEventsBeforeATimeAreLeftOut(t *testing.T) {
	since := firstCall.Add(7 * time.Second)
	in, err := File{Name: "-", Stdin: bytes.NewReader(repeatedCalls(t, 10))}.ReadSince(since)
	require.NoError(t, err)

	assert.Equal(t, 3, in.Events.Count())
	assert.Len(t, in.Record.Rows(), 3)
	assert.Equal(t, since, in.Record.Since)
}
