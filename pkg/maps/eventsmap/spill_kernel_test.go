package eventsmap

import (
	"context"
	"encoding/binary"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/ebpf/ringbuf"
	"github.com/stretchr/testify/require"
)

func TestRecordsThatWaitForTheirReaderOutgrowTheRing(t *testing.T) {
	const (
		ringBytes = 4096
		quarter   = ringBytes / 16 / 4 // records, with their headers
		shortest  = 64
	)
	root := openRoot(t)
	m, err := OpenOrCreate(root, ringBytes)
	require.NoError(t, err)
	defer func() { require.NoError(t, m.Close()); require.NoError(t, os.Remove(root.Map(Name))) }()
	gauge, err := ringbuf.NewReader(m.m)
	require.NoError(t, err)
	defer func() { require.NoError(t, gauge.Close()) }()

	var warned atomic.Int32
	spilling, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- m.Spill(spilling, func() { warned.Add(1) }) }()

	var want, got []uint64
	p := producer(t, m)
	for round := range 12 {
		for range quarter {
			want = append(want, uint64(shortest+len(want)))
			require.False(t, produce(t, p, int(want[len(want)-1])), "the ring is full")
		}
		require.Eventually(t, func() bool { return gauge.AvailableBytes() <= ringBytes/2 }, time.Minute, time.Millisecond)
		require.Equal(t, round >= 2, warned.Load() == 1, "half a ring stays in the kernel")
	}
	stop()
	require.NoError(t, <-ended)

	reading, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	require.NoError(t, m.Run(reading, func(record []byte) {
		got = append(got, binary.NativeEndian.Uint64(record))
		if len(got) == len(want) {
			stop()
		}
	}))
	require.Equal(t, want, got)
}
