package recording

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

var previews = []pernamespace.Group{{Key: "purpose", Value: "preview"}}

func callsOf(namespaces ...string) (calls []string) {
	for _, n := range namespaces {
		calls = append(calls, "edge/proxy "+n+"/api 8080", n+"/api data/db 5432", n+"/api "+n+"/cache 6379")
	}
	return calls
}

func namespacesOf(r suggest.Result) (namespaces []string) {
	for _, o := range r.Objects {
		namespaces = append(namespaces, o.Namespace)
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces)
}

func TestLikeNamespacesAreNoticed(t *testing.T) {
	for want, namespaces := range map[string][]string{
		`^\[the namespaces pr-101, pr-102 run the same .* purpose=preview\]$`: {"pr-101", "pr-102"},
		`^\[the namespace pr-101 looks like .* purpose=preview\]$`:            {"pr-101"},
		`^\[the namespaces review1, review2 .* give them a label`:             {"review1", "review2"},
		`^\[\]$`: {"staging", "production"},
	} {
		assert.Regexp(t, want, fmt.Sprint(suggestion(t, nil, suggest.Options{}, callsOf(namespaces...)...).Warnings))
	}
}

func TestAGroupServesTheNextNamespaceAndNoOther(t *testing.T) {
	for name, layout := range map[string]proposal.Layout{"printed": {}, "closed": {Files: true, Shared: true, DefaultDeny: true}} {
		for _, recorded := range [][]string{{"pr-101"}, {"pr-101", "pr-102"}} {
			layout.Groups = previews
			r := suggestion(t, nil, suggest.Options{DNS: true, Layout: layout}, callsOf(recorded...)...)

			for _, call := range callsOf("pr-103") {
				assert.True(t, allows(t, r, call), name, call)
			}
			for _, call := range []string{"guest/api data/db 5432", "guest/api pr-103/cache 6379", "pr-103/api guest/cache 6379", "pr-103/cache data/db 5432"} {
				assert.False(t, allows(t, r, call), name, call)
			}
			assert.Equal(t, []string{"", "data", "edge"}, namespacesOf(r))
			assert.Empty(t, r.Warnings)
			assert.Contains(t, fmt.Sprint(r.Proposal.Open), "into any other: api -> cache 6379/TCP]")
		}
	}
}

func after(earlier suggest.Result, groups ...pernamespace.Group) suggest.Options {
	return suggest.Options{DNS: true, Layout: proposal.Layout{Files: true, Grow: true, Existing: earlier.Objects, Groups: groups}}
}

func TestAGroupReplacesSinglePoliciesUnlessARuleWouldBeLost(t *testing.T) {
	const rare = "pr-102/api data/archive 443"
	first := suggestion(t, nil, after(suggest.Result{}), append(callsOf("pr-101", "pr-102"), rare)...)

	whole := suggestion(t, nil, after(first, previews...), append(callsOf("pr-101", "pr-102"), rare)...)
	assert.Equal(t, []string{"", "data", "edge"}, namespacesOf(whole))
	assert.Len(t, whole.Proposal.Retired, 4)
	assert.True(t, allows(t, whole, "pr-103/api data/db 5432"))

	short := suggestion(t, nil, after(first, previews...), callsOf("pr-101", "pr-102")...)
	assert.True(t, allows(t, short, rare))
	assert.Regexp(t, "their group of namespaces lacks.*pr-102/suggested-pr-102-api", short.Warnings)
}

func TestALaterRunKeepsAndGrowsTheGroupWithoutTheFlag(t *testing.T) {
	first := suggestion(t, nil, after(suggest.Result{}, previews...), callsOf("pr-101")...)
	again := suggestion(t, nil, after(first), callsOf("pr-102")...)
	for _, p := range again.Proposal.Policies {
		assert.True(t, p.IsKept, p.Name)
		assert.Zero(t, p.Added, p.Name)
	}

	later := suggestion(t, nil, after(first), "pr-102/api data/db 5433")
	assert.Len(t, later.Objects, len(first.Objects))
	for _, call := range append(callsOf("pr-103"), "pr-103/api data/db 5433") {
		assert.True(t, allows(t, later, call), call)
	}
}

func TestABadGroupIsRefused(t *testing.T) {
	for want, o := range map[string]suggest.Options{
		"no known namespace has the label purpose=preveiw": after(suggest.Result{}, pernamespace.Group{Key: "purpose", Value: "preveiw"}),
		"can be in only one group":                         after(suggest.Result{}, previews[0], pernamespace.Group{Key: "number", Value: "101"}),
		"leave out --kind":                                 {Kind: "NetworkPolicy", Layout: proposal.Layout{Groups: previews}},
	} {
		_, err := Recording{Record: recordWith(t, callsOf("pr-101")...)}.Suggest(o)
		require.ErrorContains(t, err, want)
	}
}

func TestAGroupWithoutPodsStillSaysWhatItsNamespacesReachInEachOther(t *testing.T) {
	first := suggestion(t, nil, after(suggest.Result{}, previews...), callsOf("pr-101")...)
	later := suggestion(t, nil, after(first), "edge/proxy data/db 5432")

	require.True(t, allows(t, later, "pr-102/api pr-103/cache 6379"))
	assert.Regexp(t, `into any other: .*api.* -> .*cache.* 6379/TCP\]$`, later.Proposal.Open)
}

func TestGroupingChangesOnlyTheRulesOfTheGroup(t *testing.T) {
	reviewed := append(callsOf("pr-101"), "shop/web data/db 5432")
	first := suggestion(t, nil, after(suggest.Result{}), reviewed...)

	leftOut := []string{"shop/web 192.0.2.9 443", "old/cron data/db 5432", "edge/proxy data/db 5432"}
	o := after(first, previews...)
	o.Layout.Shared, o.Layout.DefaultDeny = true, true
	grouped := suggestion(t, nil, o, slices.Concat(reviewed, leftOut, []string{"pr-101/api mail/relay 25"})...)

	for _, call := range append(callsOf("pr-103"), "pr-103/api mail/relay 25", "shop/web data/db 5432") {
		assert.True(t, allows(t, grouped, call), call)
	}
	for _, call := range leftOut {
		assert.False(t, allows(t, grouped, call), call)
	}
	for _, p := range grouped.Proposal.Policies {
		assert.True(t, p.IsKept || p.Namespace == "", "%s is new", p.Resource)
	}
	assert.Regexp(t, "^the ingress of .*mail/relay", grouped.Proposal.Open[0])
	assert.Len(t, subjectsOf(t, grouped, "not allowed"), len(leftOut))
}
