package router

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/service/speaker"
)

const address = "198.19.0.80" // healthy speakers give it to n3

type fakeSpeaker struct {
	offered []speaker.EgressGroup
	named   map[string]string
	running bool
}

func (*fakeSpeaker) KeepEgress()                                {}
func (s *fakeSpeaker) OfferEgress(groups []speaker.EgressGroup) { s.offered = groups }
func (s *fakeSpeaker) Gateways() (map[string]string, bool)      { return s.named, s.running }

func naming(gateway string, running bool) fakeSpeaker {
	return fakeSpeaker{named: map[string]string{address: gateway}, running: running}
}

func moving(policy string, candidates ...string) FailoverGroup {
	return FailoverGroup{Policy: policy, Key: policy + "/0", Address: netip.MustParseAddr(address), Candidates: candidates}
}

func TestANodeAlwaysHasAGateway(t *testing.T) {
	for _, c := range []struct {
		name, node    string
		before, now   fakeSpeaker
		want, warning string
	}{
		{name: "it follows its speaker", node: "n1", before: naming("n3", true), now: naming("n2", true), want: "n2"},
		{name: "without a speaker, it takes the usual one", node: "n1", want: "n3", warning: "no speaker runs here"},
		{name: "a candidate without a speaker avoids itself", node: "n3", want: "n2", warning: "no speaker runs here"},
		{
			name: "so it does with a speaker of 0.4.0", node: "n3", now: fakeSpeaker{running: true},
			want: "n2", warning: "does not know the policy",
		},
		{
			name: "so it does when its speaker stops", node: "n3", before: naming("n3", true), now: naming("n3", false),
			want: "n2", warning: "no speaker runs here",
		},
		{
			name: "it keeps the last one while the gossip is cut", node: "n1", before: naming("n2", true), now: naming("", true),
			want: "n2", warning: "hears from no gateway",
		},
		{
			name: "a new agent keeps the choice of a stopped speaker", node: "n1", before: naming("n2", false), now: naming("n2", false),
			want: "n2", warning: "no speaker runs here",
		},
		{name: "it ignores a node that is no candidate any more", node: "n1", now: naming("n9", true), want: "n3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			speaker, warnings := c.before, health.New()
			f := NewFollower(c.node, &speaker, warnings)
			groups := []FailoverGroup{moving("bank", "n2", "n3")}
			before := f.Choose(groups)["bank/0"]

			speaker = c.now
			begin := time.Now()
			require.Equal(t, before != c.want, f.poll(begin), "a change is reported")
			require.Empty(t, warnings.List(), "the speaker may only be restarting")
			require.False(t, f.poll(begin.Add(grace)), "but only once")
			require.Equal(t, c.want, f.Choose(groups)["bank/0"])

			if c.warning != "" {
				require.Len(t, warnings.List(), 1)
				require.Contains(t, warnings.List()[0].Text, c.warning)
				f.Choose(nil)
				f.poll(begin.Add(grace))
			}
			require.Empty(t, warnings.List())
		})
	}
}

func TestTheOnlyCandidateUsesItself(t *testing.T) {
	f := NewFollower("n2", &fakeSpeaker{}, health.New())
	require.Equal(t, map[string]string{"bank/0": "n2"}, f.Choose([]FailoverGroup{moving("bank", "n2")}))
}

func TestPoliciesWithOneAddressShareTheGateway(t *testing.T) {
	speaker, warnings := &fakeSpeaker{}, health.New()
	f := NewFollower("n1", speaker, warnings)
	groups := []FailoverGroup{moving("absent"), moving("bank", "n2", "n3"), moving("card", "n3", "n4"), moving("tax", "n5")}

	require.Equal(t, map[string]string{"bank/0": "n3", "card/0": "n3"}, f.Choose(groups))
	f.Offer(groups)
	require.Len(t, speaker.offered, 1)
	require.Equal(t, []string{"n3"}, speaker.offered[0].Candidates)

	f.poll(time.Now())
	require.Len(t, warnings.List(), 1)
	require.Contains(t, warnings.List()[0].Text, "egress policy tax are dropped")
}
