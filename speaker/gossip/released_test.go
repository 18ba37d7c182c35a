package gossip

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedMessagesOpenWhole(t *testing.T) {
	const name = "egress/roll-call.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var released struct {
			Key              string
			Question, Answer []byte
		}
		f.Decode(name, &released)

		s := newSealer(released.Key)
		openWhole := func(sealed []byte) message {
			text, err := s.aead.Open(nil, nil, sealed, nil)
			require.NoError(t, err)
			m, ok := s.open(sealed)
			require.True(t, ok)
			formats.RequireWhole(t, text, m)
			return m
		}

		require.NotNil(t, openWhole(released.Question).Question)
		answer := openWhole(released.Answer).Answer
		require.NotNil(t, answer)
		require.Contains(t, unpack(answer.Claims), speaker.Claim{Addr: netip.MustParseAddr("198.51.100.200")})
	})
}
