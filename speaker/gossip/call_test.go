package gossip

import (
	"maps"
	"math"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

const key = "the key of the test"

var (
	best     = speaker.Standing{Current: true, Company: true}
	outdated = speaker.Standing{Company: true}
	nodes    = map[string][]netip.Addr{"n1": {netip.MustParseAddr("192.0.2.1")}, "n2": {netip.MustParseAddr("192.0.2.2")}}
)

// pair is two speakers, of which n1 asks and n2 answers.
type pair struct {
	*testing.T
	n1, n2 *RollCall

	mu      sync.Mutex
	answers [][]byte // that n2 has sent
	lose    func(answer int) bool
}

func withPair(t *testing.T, secondKey string, check func(*pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t, n1: NewRollCall("n1", key), n2: NewRollCall("n2", secondKey)}
		p.n1.Start(func(_ netip.Addr, sealed []byte) { p.n2.Receive(sealed) })
		defer p.n1.Close()
		p.n2.Start(p.carryAnswer)
		defer p.n2.Close()
		check(p)
	})
}

func (p *pair) carryAnswer(_ netip.Addr, sealed []byte) {
	m, _ := p.n2.sealer.open(sealed)
	if m.Answer == nil {
		return
	}

	p.mu.Lock()
	p.answers = append(p.answers, sealed)
	lost := p.lose != nil && p.lose(m.Answer.Index)
	p.mu.Unlock()
	if !lost {
		p.n1.Receive(sealed)
	}
}

func (p *pair) loseParts(lose func(index int) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lose = lose
}

func (p *pair) update(c *RollCall, s CallState) {
	s.Nodes = nodes
	require.NoError(p, c.Update(s))
	synctest.Wait()
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// claims returns some of each family and protocol.
func claims(count int) map[speaker.Claim]bool {
	out := map[speaker.Claim]bool{}
	addrs := []netip.Addr{netip.MustParseAddr("198.18.0.0"), netip.MustParseAddr("2001:db8::")}
	for i := range count {
		addrs[i%2] = addrs[i%2].Next()
		out[speaker.Claim{Addr: addrs[i%2], BGP: i%3 == 0}] = true
	}
	return out
}

func TestOnlyABetterSpeakerAnswersUnlessAnAddressIsHeldBack(t *testing.T) {
	for name, c := range map[string]struct {
		asker    CallState
		other    speaker.Standing
		answered bool
	}{
		"both are healthy":                 {CallState{Standing: best}, best, false},
		"the API server is down for both":  {CallState{Standing: outdated}, outdated, false},
		"the asker alone is outdated":      {CallState{Standing: outdated}, best, true},
		"the asker is alone":               {CallState{}, outdated, true},
		"the asker would take an address":  {CallState{Standing: outdated, HoldsBack: true}, outdated, true},
		"a healthy asker waits for a peer": {CallState{Standing: best, HoldsBack: true}, best, true},
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, key, func(p *pair) {
				p.update(p.n2, CallState{Standing: c.other, Claims: claims(1)})
				p.update(p.n1, c.asker)
				require.Equal(p, c.answered, len(p.n1.News().Rivals) == 1)
			})
		})
	}
}

func TestAnAnswerCountsWholeAndUntilItsSpeakerIsSilent(t *testing.T) {
	withPair(t, key, func(p *pair) {
		p.loseParts(func(index int) bool { return index == 3 })
		p.update(p.n2, CallState{Standing: best, Claims: claims(2000)})
		p.update(p.n1, CallState{Standing: outdated})
		require.Empty(p, p.n1.News().Rivals)

		p.loseParts(nil)
		pass(AnswerTime)
		news := p.n1.News()
		require.Len(p, news.Rivals, 1)
		require.Equal(p, best, news.Rivals[0].Standing)
		require.Len(p, news.Rivals[0].Claims, 2000)
		require.Equal(p, claims(2000), setOf(news.Rivals[0].Claims))

		pass(AnswerTime)
		require.Equal(p, news.Revision, p.n1.Revision(), "an equal answer is no news")

		p.update(p.n2, CallState{Standing: best})
		pass(AnswerTime)
		require.Equal(p, []speaker.Rival{{Node: "n2", Standing: best}}, p.n1.News().Rivals)

		p.loseParts(func(int) bool { return true })
		pass(2 * time.Second)
		require.Len(p, p.n1.News().Rivals, 1, "a few lost answers change nothing")
		pass(2 * time.Second)
		require.Empty(p, p.n1.News().Rivals)

		for _, replayed := range p.answers[:len(p.answers)-maxAge-1] {
			p.n1.Receive(replayed)
		}
		require.Empty(p, p.n1.News().Rivals)
	})
}

func setOf(all []speaker.Claim) map[speaker.Claim]bool {
	set := map[speaker.Claim]bool{}
	for _, c := range all {
		set[c] = true
	}
	return set
}

func TestTheOthersLearnOfTroubleAndOfASpeakerThatFellSilent(t *testing.T) {
	withPair(t, key, func(p *pair) {
		p.update(p.n2, CallState{Standing: best})
		p.update(p.n1, CallState{Trouble: "it is cut off"})
		before := p.n2.News()
		require.Equal(p, map[string][]string{"it is cut off": {"n1"}}, before.Troubles)

		p.update(p.n1, CallState{HoldsBack: true, FellSilent: true})
		pass(time.Minute)
		require.Equal(p, before.Silenced+1, p.n2.News().Silenced)

		p.update(p.n1, CallState{Trouble: "it is cut off"})
		p.update(p.n1, CallState{Standing: best})
		require.Empty(p, p.n1.News().Rivals)
		pass(4 * time.Second)
		require.Empty(p, p.n2.News().Troubles)
	})
}

func TestASpeakerOfAnotherClusterIsNoRival(t *testing.T) {
	withPair(t, "the key of another cluster", func(p *pair) {
		p.update(p.n2, CallState{Standing: best, Claims: claims(1)})
		p.update(p.n1, CallState{Trouble: "it is cut off"})
		require.Empty(p, p.n1.News().Rivals)
		require.Empty(p, p.n2.News().Troubles)
	})
}

func TestEachPartFitsIntoTheSmallestPacket(t *testing.T) {
	const headers = 40 + 8 + 40 // IPv6, UDP and memberlist
	for _, p := range split(claims(2000)) {
		sealed := newSealer(key).seal(message{Node: strings.Repeat("n", 253), Serial: math.MaxUint64, Standing: best, Answer: &p})
		require.LessOrEqual(t, headers+len(sealed), 1280)
	}
}

// Later releases must understand these bytes.
func TestTheMessagesKeepTheirForm(t *testing.T) {
	withPair(t, key, func(p *pair) {
		p.update(p.n2, CallState{Standing: best, Claims: claims(2)})
		question := `{"node":"n1","serial":7,"company":true,"question":{"trouble":"t","silenced":1}}`
		p.n2.Receive(p.n1.sealer.aead.Seal(nil, nil, []byte(question), nil))

		require.Len(p, p.answers, 1)
		answer, err := p.n1.sealer.aead.Open(nil, nil, p.answers[0], nil)
		require.NoError(p, err)
		require.JSONEq(p, `{"node":"n2","serial":7,"current":true,"company":true,
			"answer":{"index":0,"count":1,"claims":"AcYSAAECIAENuAAAAAAAAAAAAAAAAQ=="}}`, string(answer))
	})
}

func FuzzUnpackedClaimsSurviveAnotherTrip(f *testing.F) {
	f.Add(split(claims(6))[0].Claims)
	f.Add([]byte{flagIPv6, 1, 2, 3, 4})
	f.Fuzz(func(t *testing.T, packed []byte) {
		first := setOf(unpack(packed))
		var second []speaker.Claim
		for _, p := range split(first) {
			second = append(second, unpack(p.Claims)...)
		}
		require.ElementsMatch(t, slices.Collect(maps.Keys(first)), second)
	})
}
