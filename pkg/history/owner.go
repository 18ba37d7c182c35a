package history

import (
	"regexp"
	"strconv"
	"time"
)

// The Job of a CronJob ends with its scheduled time, in minutes since 1970. Other Jobs may end with a date or a build number.
var numberedJob = regexp.MustCompile(`^Job/(.+)-([0-9]{8})$`)

const (
	longestRun = MaxDays * 24 * time.Hour // from the scheduled time; a CronJob that was suspended starts late
	clockSkew  = 24 * time.Hour           // between a node and the controller
)

// Owner returns the workload of a pod that was seen at a time, with the CronJob in place of its Job.
// The workload of an End is an owner already.
func Owner(workload string, seen time.Time) string { return ownerBetween(workload, seen, seen) }

// MayBeOfJob reports whether a Job with this name may be among the pods for which an end of the row stands.
func (r *Row) MayBeOfJob(e *End, name string) bool {
	return "Job/"+name == e.Workload || ownerBetween("Job/"+name, r.First, r.Last) == e.Workload
}

func ownerBetween(workload string, first, last time.Time) string {
	parts := numberedJob.FindStringSubmatch(workload)
	if parts == nil {
		return workload
	}

	minutes, _ := strconv.ParseInt(parts[2], 10, 64) // it has eight digits
	scheduled := time.Unix(minutes*60, 0)
	if scheduled.Before(first.Add(-longestRun)) || scheduled.After(last.Add(clockSkew)) {
		return workload
	}
	return "CronJob/" + parts[1]
}
