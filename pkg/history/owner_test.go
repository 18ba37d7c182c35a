package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func scheduledAt(at time.Time) string { return fmt.Sprint("backup-", at.Unix()/60) }

func TestAJobIsOfACronJobOnlyIfItsNumberIsAPlausibleTime(t *testing.T) {
	for _, at := range []time.Time{noon, noon.Add(time.Hour), noon.AddDate(0, -1, 0)} {
		require.Equal(t, "CronJob/backup", Owner("Job/"+scheduledAt(at), noon))
	}

	for _, workload := range []string{
		"Job/migrate-20260301",
		"Job/migrate-01032026",
		"Job/build-84512345",
		"Job/migrate-v7",
		"Job/" + scheduledAt(noon.AddDate(0, 0, 2)),
		"Job/" + scheduledAt(noon.AddDate(-1, 0, 0)),
		"Deployment/" + scheduledAt(noon),
	} {
		require.Equal(t, workload, Owner(workload, noon))
	}
}

func TestARowOfACronJobStandsForTheRunsOfItsTime(t *testing.T) {
	r := row(&End{Workload: "CronJob/backup"}, pod("db"), 5432)
	r.First = noon.AddDate(-1, 0, 0)

	require.True(t, r.MayBeOfJob(r.From, scheduledAt(r.First)))
	require.True(t, r.MayBeOfJob(r.From, scheduledAt(r.Last)))
	require.False(t, r.MayBeOfJob(r.From, "backup-20260301"))
	require.False(t, r.MayBeOfJob(r.To, scheduledAt(r.Last)))
}
