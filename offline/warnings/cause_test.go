package warnings

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestABriefWarningNamesTheUsersWorkloadsFirstAndCountsTheRest(t *testing.T) {
	var list List
	for _, workload := range []string{"kube-system/coredns", "shop/web", "shop/api"} {
		list.Add(UnseenStart, workload)
	}
	causes := list.Causes()
	require.Len(t, causes, 1)

	for width, want := range map[int]string{
		110: "workloads started before the record: shop/api, shop/web, kube-system/coredns",
		70:  "workloads started before the record: shop/api, shop/web and 1 more",
		20:  "workloads started before the record: shop/api and 2 more",
	} {
		assert.Equal(t, want, causes[0].Brief(width))
	}
}

func TestAWarningWithoutATitleIsNeverShortened(t *testing.T) {
	causes := Of(Unread, "the Services could not be read", "the Pods could not be read").Causes()
	require.Len(t, causes, 1)
	assert.Equal(t, "the Pods could not be read. Also, the Services could not be read", causes[0].Brief(10))
}

func TestTheCausesOnOneLineAreTheLinesOfJSON(t *testing.T) {
	list := List{
		{Kind: LeftOut, Text: "this leaves out a call", Parts: &Cause{Problem: "a call is left out"}},
		{Kind: IdleCronJob, Subject: "shop/report", Text: "the CronJob shop/report is idle"},
		{Kind: NotAllowed, Subject: "shop/web -> shop/db"},
		{Kind: NotAllowed, Subject: "kube-system/dns -> shop/db"},
		{Kind: NotAllowed, Subject: "shop/old -> shop/db", IsGone: true},
	}
	want := []string{"not allowed: kube-system/dns -> shop/db, shop/web -> shop/db", "the CronJob shop/report is idle", "this leaves out a call"}

	var lines []string
	for _, c := range list.Causes() {
		lines = append(lines, c.String())
	}
	assert.Equal(t, want, lines)
	assert.Equal(t, want, list.Lines())
}
