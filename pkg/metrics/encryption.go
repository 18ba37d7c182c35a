package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/types"
)

var (
	encryptionPaths      = desc("encryption_paths", "Other nodes by the state of the path to them; all are 0 if encryption is off. See `weir encryption status`.", "state")
	encryptionGeneration = desc("encryption_key_generation", "Generation of the node's newest WireGuard key; 0: it has none.")
	encryptionRotating   = desc("encryption_rotating", "1 while the node also has its former key.")
)

func (c collector) encryption(to chan<- prometheus.Metric) {
	s := &encryption.Status{}
	if c.from.Encryption != nil {
		s = c.from.Encryption()
	}

	counts := map[types.PathState]int{}
	for _, p := range s.Peers {
		counts[p.State]++
	}
	for _, state := range types.PathStates() {
		gauge(to, encryptionPaths, counts[state], state.String())
	}

	rotating := 0
	if s.Rotating {
		rotating = 1
	}
	gauge(to, encryptionGeneration, s.Generation)
	gauge(to, encryptionRotating, rotating)
}
