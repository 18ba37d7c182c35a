package suggest

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Settling is the result for one workload.
type Settling string

// The values of Settling.
const (
	Settled   Settling = "settled"
	Changing  Settling = "still changing"
	NotJudged Settling = "not judged"
)

// JudgedWorkload is a workload with its result.
type JudgedWorkload struct {
	Namespace string   `json:"namespace"`
	Owner     string   `json:"owner,omitempty"` // Kind/name, as in history.End; empty for a bare pod
	Name      string   `json:"name"`            // for people: namespace/name
	Status    Settling `json:"status"`
	Reason    string   `json:"reason,omitempty"` // for people; empty if it is settled
}

// SettledReport is the result for a record.
type SettledReport struct {
	Covered   time.Duration    `json:"-"`
	TooShort  bool             `json:"tooShort"`       // there are no Workloads then
	Split     time.Time        `json:"split,omitzero"` // the policies come from the time before it
	Workloads []JudgedWorkload `json:"workloads"`      // sorted by name
}

// AllSettled reports whether there are workloads, and each was judged and is settled.
func (r SettledReport) AllSettled() bool {
	return len(r.Workloads) > 0 && !slices.ContainsFunc(r.Workloads, func(w JudgedWorkload) bool { return w.Status != Settled })
}

// Lines returns the report for people, or nothing if a long record has no workload.
func (r SettledReport) Lines() []string {
	const shown = 10
	if r.TooShort {
		return []string{fmt.Sprintf("a record of %s is too short to tell which workloads are settled; that takes an hour at least, and better a week",
			history.FormatSpan(r.Covered))}
	}
	if len(r.Workloads) == 0 {
		return nil
	}

	byStatus := map[Settling][]string{}
	for _, w := range r.Workloads {
		byStatus[w.Status] = append(byStatus[w.Status], spell.Printable(w.Name+" ("+w.Reason+")"))
	}

	count, verb := len(byStatus[Settled]), "are"
	if count == 1 {
		verb = "is"
	}
	headline := fmt.Sprintf("%d of %s %s settled", count, spell.Count(len(r.Workloads), "workload"), verb)
	if count > 0 {
		headline += fmt.Sprintf(": policies from the first %s allow all their connections of the last %s",
			history.FormatSpan(r.Covered-r.Covered/3), history.FormatSpan(r.Covered/3))
	}

	lines := []string{headline}
	for _, status := range []Settling{Changing, NotJudged} {
		if len(byStatus[status]) > 0 {
			lines = append(lines, string(status)+": "+spell.FirstFew(byStatus[status], shown))
		}
	}
	return lines
}
