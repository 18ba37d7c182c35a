package loadbalancer

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
)

// Maglev returns a table with an index into backends for each of its slots (Eisenbud et al.,
// NSDI 2016, section 3.4). size must be prime, and backends must be sorted, 1 to 65,536. The
// backends get equal shares, and most slots keep their backend when another one comes or goes.
func Maglev(backends []netip.AddrPort, size int) []uint16 {
	next, step := make([]int, len(backends)), make([]int, len(backends))
	for i, b := range backends {
		sum := sha256.Sum256([]byte(b.String()))
		next[i] = int(binary.BigEndian.Uint32(sum[:]) % uint32(size))
		step[i] = int(binary.BigEndian.Uint32(sum[4:])%uint32(size-1)) + 1
	}
	table, taken := make([]uint16, size), make([]bool, size)
	for turn := range size {
		i := turn % len(backends)
		for taken[next[i]] {
			next[i] = (next[i] + step[i]) % size
		}
		table[next[i]], taken[next[i]] = uint16(i), true
	}
	return table
}
