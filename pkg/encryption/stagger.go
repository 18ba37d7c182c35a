package encryption

import (
	"bytes"
	"time"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

// headStart exceeds the jitter of WireGuard's retries, a third of a second, so those do not cross either.
const headStart = time.Second

// firstSeen has the time at which each peer of a device became known.
type firstSeen map[wireguard.PublicKey]time.Time

// staggerHandshakes lets the node with the lower key begin the first handshake: it holds back the
// keepalive of such a peer for a moment. It returns the next state.
//
// Two nodes often learn of each other at once. Handshakes that cross cost five seconds, and
// wireguard-go can make a session of them that looks established but loses all data for 15 seconds.
func (former firstSeen) staggerHandshakes(s snapshot, own privateKey, peers map[wireguard.PublicKey]wireguard.Peer) firstSeen {
	next := make(firstSeen, len(peers))
	ownKey := own.key.Public()

	for key, peer := range peers {
		since, known := former[key]
		if !known {
			since = s.now
		}
		next[key] = since

		session := s.sessions[own.generation.slot()][key]
		begun := session.Keepalive != 0 || session.Established(s.now)
		peerGoesFirst := bytes.Compare(key[:], ownKey[:]) < 0
		if peerGoesFirst && !begun && s.now.Sub(since) < headStart {
			peer.Keepalive = 0
			peers[key] = peer
		}
	}
	return next
}
