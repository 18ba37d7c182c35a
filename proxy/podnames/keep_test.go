package podnames

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

const closed = "[]"

func newKeepingRig(t *testing.T, pods uint16, selectors ...types.NameMatch) *rig {
	r := newRig(t, pods, selectors...)
	r.policy.DNS.KeepLatest = true
	r.SetPolicy(r.policy)
	return r
}

func (r *rig) idleFor(minutes int) {
	for range minutes {
		r.pass(60)
	}
}

func TestTheLatestAnswerStaysUntil(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"the pod asks again":      func(r *rig) { r.Learn(answer(1, 0, "a", 2)) },
		"the name has no address": func(r *rig) { r.NoAddresses(1, "a", true) },
		"the setting is turned off": func(r *rig) {
			r.policy.DNS.KeepLatest = false
			r.SetPolicy(r.policy)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeepingRig(t, 2, "a")
			r.Learn(answer(1, 0, "a", 1))
			r.NoAddresses(1, "a", false)
			r.Learn(answer(2, 0, "a", 3))

			for range 3 {
				r.restart(r.Save())
				r.idleFor(30 * 60)
				require.Equal(t, "[a]", r.at(1, 1))
			}

			end(r)
			r.idleFor(2)
			require.Equal(t, closed, r.at(1, 1))
			require.NotEmpty(t, r.Expired(), "a drop can be explained")
		})
	}
}

func TestAKeptAnswerOutlastsAStoppedProxyAndItsFile(t *testing.T) {
	r := newKeepingRig(t, 1, "a")
	r.Learn(answer(1, 0, "a", 1))
	r.pass(keepPause)

	r.now += keepAhead - keepRenew
	require.Equal(t, "[a]", r.at(1, 1))

	r.restart(State{})
	r.idleFor(48 * 60)
	require.Equal(t, "[a]", r.at(1, 1))
}

func TestNoOtherPodGainsAKeptAnswer(t *testing.T) {
	const asker, sharesAtOnce, sharesLater = 1, 2, 3
	r := newKeepingRig(t, 3, "a")
	r.shared[0] = []uint16{sharesAtOnce}
	r.Learn(answer(asker, 0, "a", 1))
	r.idleFor(1)
	r.judge()
	require.Equal(t, "[a]", r.at(sharesAtOnce, 1))

	r.idleFor(10)
	require.Equal(t, closed, r.at(sharesAtOnce, 1))

	r.restart(r.Save())
	r.shared[0] = []uint16{sharesAtOnce, sharesLater}
	r.judge()

	require.Equal(t, "[a]", r.at(asker, 1))
	require.Equal(t, closed, r.at(sharesAtOnce, 1))
	require.Equal(t, closed, r.at(sharesLater, 1))
}

func TestAKeptAnswerComesAndGoesWithItsRule(t *testing.T) {
	r := newKeepingRig(t, 1, "a")
	r.Learn(answer(1, 0, "a", 1))
	r.idleFor(10)

	without := r.policy
	without.NameSets = nil
	r.SetPolicy(without)
	require.Equal(t, closed, r.at(1, 1))

	r.idleFor(10)
	r.SetPolicy(r.policy)
	require.Equal(t, "[a]", r.at(1, 1))
}

func TestKeptAnswersAreBoundedAndExactNamesComeFirst(t *testing.T) {
	r := newKeepingRig(t, 2, "*.s3", "db")
	r.Learn(answer(1, 0, "db", 0))
	r.pass(1)
	for i := 1; i <= 1000; i++ {
		r.Learn(answer(1, 0, fmt.Sprint(i, ".s3"), i))
		r.Learn(answer(2, 0, fmt.Sprint(i, ".unselected"), i))
	}
	r.idleFor(10)

	require.Equal(t, maxKept, r.Sweep())
	require.Len(t, r.List(), maxKept+maxKeptUnused)
	require.Equal(t, "[db]", r.at(1, 0))
	require.Equal(t, "[*.s3]", r.at(1, 1000))
	require.Equal(t, closed, r.at(1, 1))
}

func TestADeletedPodKeepsNothing(t *testing.T) {
	r := newKeepingRig(t, 2, "a")
	r.shared[0] = []uint16{2}
	r.Learn(answer(1, 0, "a", 1))
	r.idleFor(1)

	delete(r.pods, 1)
	r.judge()
	r.idleFor(10)
	require.Empty(t, r.List())
}
