package ci

import (
	"context"
	"fmt"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/lint"
)

// Replay judges recorded traffic by both sides.
type Replay struct {
	File  string // of the record
	Judge func(base, head *folder.Folder) (Replayed, error)
}

// Replayed is what a change does to recorded traffic.
type Replayed struct {
	Judged  uint64 // connections and requests
	Changes []ReplayedChange
	Caveats []string // what the replay could not see
}

// ReplayedChange is a recorded connection whose verdict changes.
type ReplayedChange struct {
	Text   string
	Denied bool // by HEAD
	Count  uint64
}

// replay fails if HEAD denies a recorded connection that BASE does not.
func (r *run) replay(context.Context) (Step, error) {
	if r.base == nil {
		return Step{Result: Skipped, Summary: "needs a valid BASE"}, nil
	}
	result, err := r.rules.Replay.Judge(r.base, r.head)
	if err != nil {
		return Step{}, err
	}

	note := func(text string) Remark {
		return Remark{Rule: "replay", Level: lint.Note, File: r.rules.Replay.File, Text: text}
	}

	var remarks []Remark
	var cut uint64
	for _, change := range result.Changes {
		remark := note(change.Text)
		if change.Denied {
			remark.Level = lint.Error
			cut += change.Count
		}
		remarks = append(remarks, remark)
	}
	for _, caveat := range result.Caveats {
		remarks = append(remarks, note(caveat))
	}

	summary := fmt.Sprintf("%d of %d recorded connections would be cut", cut, result.Judged)
	return Step{Result: resultOf(cut > 0), Summary: summary, Remarks: remarks}, nil
}
