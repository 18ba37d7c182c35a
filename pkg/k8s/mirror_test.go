package k8s

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheMirrorFollowsListsAndEvents(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.names[pods] = []string{"p", "q"}
		f.start("deleted-meanwhile")
		require.True(t, f.synced())
		require.Equal(t, "p q a", f.objects())
		f.event(policies, "ADDED", f.object("b"))
		f.event(pods, "DELETED", f.object("p"))
		require.Equal(t, "q a b", f.objects())
		f.change(func() { f.version++ })
		f.event(pods, "MODIFIED", f.object("q"))
		f.event(pods, "BOOKMARK", f.object(""))
		require.NotNil(t, f.m.kind("Pod").shown, "a new resource version alone is no change")
		f.event(pods, "ERROR", `{"code":410}`)
		require.Equal(t, "p q a b", f.objects(), "only the expired kind is listed again")
		pass(3 * watchFor)
		require.Equal(t, "p q a b", f.objects(), "watches are renewed without a list")
		require.Empty(t, f.warnings())
	})
}

func TestTheStartWaitsForEveryKindExceptRefusedPolicies(t *testing.T) {
	for _, c := range []struct {
		path   string
		status int
		synced bool
		says   string
	}{
		{pods, 403, false, "not allowed to read pods; the start waits"},
		{pods, 401, false, "kubernetes-away: the API server api cannot be read: 401 Unauthorized"},
		{cnps, 503, false, "ciliumnetworkpolicies.cilium.io cannot be read: 503"},
		{cnps, 403, true, "no object of this kind is in force"},
		{policies, 403, true, "the last known state (1 object) stays in force"},
		{policies, 404, true, "does not have networkpolicies.networking.k8s.io"},
	} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.status[c.path] = c.status
			f.start("a")
			pass(time.Minute)
			require.Equal(t, c.synced, f.synced(), c)
			require.Contains(t, f.warnings(), c.says)
			require.Contains(t, f.objects(), "a")
			f.change(func() { clear(f.status) })
			require.True(t, f.synced(), c)
			if c.status == http.StatusNotFound { // a kind that has been missing for a minute is sought every 15 s
				pass(15 * time.Second)
			}
			require.Equal(t, "a", f.objects())
			require.Empty(t, f.warnings())
		})
	}
}

func TestARefusedKindIsHeldUntilItIsAccepted(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		f.change(func() { f.status[policies] = http.StatusForbidden })
		pass(3 * watchFor)
		require.Equal(t, "(a)", f.objects())
		f.m.Accept()
		require.Empty(t, f.objects())
	})
}

func TestAnAnswerThatIsNoListDeletesNothing(t *testing.T) {
	for _, body := range []string{"{}", "<html>", `{"metadata":{"resourceVersion":"101"},"items":[`} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.start()
			f.change(func() { f.bodies[policies] = body; f.cut() })
			require.Equal(t, "a", f.objects())
			require.Contains(t, f.warnings(), codeAway)
		})
	}
}

func TestADeeplyNestedObjectDoesNotStopTheOthers(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		deep := `{"metadata":{"name":"deep"},"spec":` + strings.Repeat("[", 9999) + strings.Repeat("]", 9999) + "}"
		f.bodies[cnps] = `{"items":[` + deep + `],"metadata":{"resourceVersion":"100"}}`
		f.start()
		require.Equal(t, "a deep", f.objects())
	})
}

func TestAfterAnOutageAllKindsChangeTogether(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		f.change(func() { f.down = true; f.cut() })
		pass(5 * time.Minute)
		require.Len(t, f.cfg.Warnings.List(), 1)
		f.change(func() {
			f.down, f.names[policies], f.names[cnps], f.delay[cnps] = false, nil, []string{"b"}, 4*time.Second
		})
		require.Equal(t, "a", f.objects())
		pass(15 * time.Second)
		require.Equal(t, "b", f.objects())
		require.Empty(t, f.warnings())
	})
}

func TestASilentServerIsNoticed(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		f.change(func() { f.delay["/api/v1/namespaces"] = time.Hour })
		pass(probeEvery + oneTimeout)
		require.Contains(t, f.warnings(), "no answer within 10s")
	})
}

func TestPoliciesThatAReplacedStoreLacksAreHeldForTenMinutes(t *testing.T) {
	for name, replace := range map[string]func(*fixture){
		"older snapshot":      func(f *fixture) { f.version = 50 },
		"other cluster":       func(f *fixture) { f.uid, f.version = "second", 500 },
		"while no agent runs": func(f *fixture) { f.version = 50 },
	} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.names[pods] = []string{"p"}
			f.start()
			stopped := name == "while no agent runs"
			if stopped {
				f.stop()
			}
			f.change(func() { replace(f); f.names[pods], f.names[policies] = nil, []string{"b"} }) // the watches stay open
			if stopped {
				f.start("a")
			}
			pass(probeEvery)
			require.Equal(t, "(a) b", f.objects(), name)
			require.Contains(t, f.warnings(), "restored store?")
			pass(holdReplaced - time.Minute)
			f.start("a", "b")
			require.Equal(t, "(a) b", f.objects(), name)
			pass(time.Minute)
			require.Equal(t, "b", f.objects(), name)
			require.Empty(t, f.warnings())
		})
	}
}

func TestManyPoliciesThatVanishAtOnceAreHeldBriefly(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.names[policies] = strings.Split("abcdefghijk", "")
		f.start()
		f.change(func() { f.names[policies] = nil; f.cut() })
		f.event(policies, "ADDED", f.object("b"))
		require.Contains(t, f.objects(), "(a) b (c)")
		pass(holdVanished + probeEvery)
		require.Equal(t, "b", f.objects())
	})
}

func TestPoliciesOfAnUnknownVersionAreNotOverlooked(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.start()
		f.change(func() {
			f.bodies["/apis/cilium.io"], f.names["/apis/cilium.io/v9/ciliumnetworkpolicies"] = `{"versions":[{"version":"v9"}]}`, []string{"b"}
		})
		pass(discoverEvery)
		require.Contains(t, fmt.Sprint(f.m.Kinds()), `"apiVersion":"cilium.io/v9"`)
	})
}

func TestPodPrefixesAreAwaitedAndRemembered(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		specs, reasons := []string{"", `"podCIDRs":["fd00::/64","10.1.0.0/24"]`}, ""
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, f.down = range []bool{false, true} {
			got, err := f.cfg.Client.PodPrefixes(ctx, "n1", "", f.cfg.DataDir, f.cfg.Logger, func(why error) {
				f.bodies["/api/v1/nodes"] = `{"metadata":{"resourceVersion":"1"},"items":[{"spec":{` + specs[0] + `}}]}`
				specs, reasons = specs[1:], reasons+why.Error()
			})
			require.NoError(t, err)
			require.Equal(t, "[fd00::/64 10.1.0.0/24]", fmt.Sprint(got))
		}
		require.Regexp(t, "has no Node n1.*has no spec.podCIDRs", reasons)
	})
}

func TestRequestsAndEventsAreObserved(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		var seen sync.Map
		f.cfg.Client.OnRequest = func(status int) { seen.Store(status, true) }
		f.cfg.Client.OnEvent = func(kind, event string) { seen.Store(kind+" "+event, true) }
		f.status[cnps] = http.StatusForbidden
		f.start()
		f.event(pods, "ADDED", f.object("p"))
		f.change(func() { f.down = true; f.cut() })
		for _, want := range []any{http.StatusOK, http.StatusForbidden, 0, "Pod ADDED"} {
			_, found := seen.Load(want)
			require.True(t, found, "%v", want)
		}
	})
}

func TestTheStatusNamesASlowServerAndMissingCRDs(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.delay["/api/v1/namespaces"] = 2 * time.Second
		f.start()
		require.Contains(t, f.notes(), "needs more than 1s to answer")
		require.Contains(t, f.notes(), "does not have ciliumnetworkpolicies.cilium.io, ")
		f.change(func() { clear(f.delay); f.names[cnps] = nil })
		pass(2 * probeEvery)
		require.Equal(t, "kubernetes-crds: the API server does not have ciliumclusterwidenetworkpolicies.cilium.io, ciliumcidrgroups.cilium.io; all other kinds are read\n", f.notes())
	})
}
