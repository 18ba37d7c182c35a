package encryption

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

func TestOnlyOneOfTwoNodesBeginsTheFirstHandshakeAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		after   time.Duration
		session wireguard.Session
		senders int
	}{
		"both have just learnt the other's key": {senders: 1},
		"the head start lasts":                  {after: headStart - 1, senders: 1},
		"the first handshake was lost":          {after: headStart, senders: 2},
		"it has succeeded":                      {session: wireguard.Session{LastHandshake: start}, senders: 2},
		"the agents have restarted":             {session: wireguard.Session{Peer: wireguard.Peer{Keepalive: keepalive}}, senders: 2},
	} {
		nodes := []snapshot{scene(Migrate, []generation{1}), scene(Migrate, []generation{1})}
		senders := 0
		for i, s := range nodes {
			other := nodes[1-i].keys[0].key.Public()
			s.sessions[0][other] = c.session

			var seen firstSeen
			peers := map[wireguard.PublicKey]wireguard.Peer{}
			for _, s.now = range []time.Time{start, start.Add(c.after / 2), start.Add(c.after)} {
				peers[other] = wireguard.Peer{Keepalive: keepalive}
				seen = seen.staggerHandshakes(s, s.keys[0], peers)
			}
			if peers[other].Keepalive != 0 {
				senders++
			}
		}
		assert.Equal(t, c.senders, senders, name)
	}
}
