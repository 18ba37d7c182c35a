package bpf_test

import (
	"encoding/binary"
	"net/netip"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
)

// The cases of TestServices in this file evict all entries, as a flood would.

// makeBackups gives the programs an empty table of backups.
func (n *node) makeBackups() {
	spec := n.spec.Maps["weir_backups"].InnerMap.Copy()
	spec.MaxEntries = 8192
	table, err := ebpf.NewMap(spec)
	require.NoError(n.t, err)
	n.t.Cleanup(func() { _ = table.Close() })
	n.put("weir_backups", uint32(0), table)
	n.backups = table
	n.resetLedger()
}

func (n *node) resetLedger() {
	ledger := make([]byte, n.coll.Maps["weir_ledger"].ValueSize())
	for pool := range 2 {
		binary.NativeEndian.PutUint32(ledger[4*pool:], n.backups.MaxEntries()/2)
	}
	n.put("weir_ledger", uint32(0), ledger)
}

func (n *node) keysOf(m *ebpf.Map) (keys []string) {
	var key, value []byte
	entries := m.Iterate()
	for entries.Next(&key, &value) {
		keys = append(keys, string(key))
	}
	require.NoError(n.t, entries.Err())
	return keys
}

func (n *node) empty(tables ...*ebpf.Map) {
	for _, m := range tables {
		for _, key := range n.keysOf(m) {
			require.NoError(n.t, m.Delete([]byte(key)))
		}
	}
}

func (s *balanced) evictAll() {
	s.empty(s.coll.Maps["weir_ct4"], s.coll.Maps["weir_ct6"])
	for _, name := range []string{"weir_svcflows", "weir_hairpins"} {
		var table *ebpf.Map
		require.NoError(s.t, s.coll.Maps[name].Lookup(uint32(0), &table))
		s.empty(table)
		require.NoError(s.t, table.Close())
	}
}

// segments sends the flags of each segment through the Service: ">" from the client, "<" back.
func (s *balanced) segments(backend netip.Addr, port uint16, all ...string) {
	s.t.Helper()
	for _, segment := range all {
		if flags, client := segment[1:], s.seenAs(backend); segment[0] == '>' {
			s.becomes(s.p(s.A, s.S).tcp(port, 80, flags), s.p(client, backend).tcp(port, 8080, flags))
		} else {
			s.becomes(s.p(backend, client).tcp(8080, port, flags), s.p(s.S, s.A).tcp(80, port, flags))
		}
	}
}

func restoresEstablishedFlows(s *balanced) {
	s.eachBackend(func(backend, client netip.Addr, port uint16) {
		s.segments(backend, port, ">S", "<SA", ">A")
		s.becomes(s.p(s.A, s.S).udp(port, 80, "ask"), s.p(client, backend).udp(port, 8080, "ask"))
		for range 2 {
			s.becomes(s.p(backend, client).udp(8080, port, "answer"), s.p(s.S, s.A).udp(80, port, "answer"))
			s.evictAll()
		}
		s.serve(s.S, 0, s.C)
		for _, segment := range []string{"<A", ">A"} {
			s.segments(backend, port, segment)
			s.evictAll()
		}
	})
}

func backsUpOnlyOpenFlows(s *balanced) {
	s.eachBackend(func(backend, _ netip.Addr, port uint16) {
		s.send(s.p(s.A, s.S).udp(port, 80, "unanswered"))
		for _, end := range [][]string{{">FA", "<FA", ">A"}, {"<FA", ">A", ">FA", "<A"}, {">R"}, {">FA", "<R"}} {
			s.segments(backend, port, ">S")
			require.Empty(s.t, s.keysOf(s.backups), "before the answer")
			s.segments(backend, port, "<SA", ">A")
			require.NotEmpty(s.t, s.keysOf(s.backups))
			s.evictAll()
			s.segments(backend, port, end...)
			require.Empty(s.t, s.keysOf(s.backups), "%s after %v", backend, end)
		}
	})
	ledger, err := s.coll.Maps["weir_ledger"].LookupBytes(uint32(0))
	require.NoError(s.t, err)
	require.Equal(s.t, make([]byte, len(ledger)-8), ledger[8:], "all accounts are empty")
}

func restoresHalfClosedFlows(s *balanced) {
	s.segments(s.B, 1, ">S", "<SA", ">A", ">FA")
	s.evictAll()
	s.segments(s.B, 1, "<A", "<FA")
	require.Empty(s.t, s.keysOf(s.backups))
	s.segments(s.B, 2, ">S", "<SA", ">A", "<R", ">A") // the reset was forged
	s.evictAll()
	s.segments(s.B, 2, "<A")
}

func judgesRestoredFlows(s *balanced) {
	s.segments(s.B, 1, ">S", "<SA", ">A")
	s.evictAll()
	require.NotEqualValues(s.t, 1, s.sourcePortOf(s.p(s.A, s.B).tcp(1, 8080, "S")), "the backup keeps the tuple")
	s.apply(s.b, slotDeny, 2)
	for _, p := range []packet{s.p(s.A, s.S).tcp(1, 80, "A"), s.p(s.B, s.A).tcp(8080, 1, "A")} {
		s.evictAll()
		require.EqualValues(s.t, actShot, s.send(p).act)
	}
}

func restoresAffinity(s *balanced) {
	s.serve(s.S, 600, s.B)
	s.segments(s.B, 1, ">S", "<SA", ">A", ">R")
	s.serve(s.S, 600, append(s.hosts(50), s.B)...)
	for port := range uint16(5) {
		s.evictAll()
		s.segments(s.B, 2+port, ">S")
	}
}

// The tables are full of ended flows, each of which was used for longer than a new one.
func keepsNewFlowsUntilTheirAnswer(s *balanced) {
	const lifetime = 100
	for port := range uint16(4000) {
		s.send(s.p(s.A, s.S).udp(port, 80, "ask"))
		for _, first := range []uint16{10000, 20000} {
			s.segments(s.B, first+port, ">S", "<SA")
			if port >= lifetime {
				s.segments(s.B, first+port-lifetime, ">R")
			}
		}
		s.becomes(s.p(s.B, s.A).udp(8080, port, "answer"), s.p(s.S, s.A).udp(80, port, "answer"))
	}
}
