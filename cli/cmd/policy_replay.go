package cmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/spell"
)

const replayHelp = "With --replay, the command compares only recorded connections and requests. The file comes from weir flows history, " +
	"weir observe -o json, weir monitor -o json, hubble observe -o jsonpb or an export. " +
	"Clients and servers keep their recorded labels and addresses, so pods that are gone count too."

// replayFlags choose the recorded traffic that a command judges.
type replayFlags struct {
	file string
	coverageFlag
}

func (a *app) diffRecorded(f replayFlags, stdin io.Reader, old, now *folder.Folder) (replay.Result, error) {
	a.progress.step("reading flows")
	recording, record, err := a.recordedFile(f.file, stdin).ReadForReplay()
	coverage := replay.CoverageOfChange(record, old.Sketch.Policies, now.Sketch.Policies)
	if err := cmp.Or(err, f.checkCoverage(coverage)); err != nil {
		return replay.Result{}, err
	}
	a.progress.step("comparing")
	old, now = ci.WithoutSwitch(old, now)
	return recording.Diff(old.Sketch, now.Sketch)
}

func (a *app) replay(f replayFlags, stdin io.Reader, old, now *folder.Folder) error {
	r, err := a.diffRecorded(f, stdin, old, now)
	if err != nil {
		return err
	}
	switch err := a.show(r, func() error { return a.printReplay(r) }); {
	case err != nil:
		return err
	case r.Judged == 0:
		return nothingJudged(f.file)
	case len(r.Changes) > 0:
		return errNo
	}
	return nil
}

func (a *app) printReplay(r replay.Result) error {
	changed := uint64(0)
	for _, c := range r.Changes {
		changed += c.Count
		fmt.Fprintln(a.out, changeLine(c))
		if c.Old.EgressVerdict != "" && c.Old.EgressVerdict != c.New.EgressVerdict {
			fmt.Fprintf(a.out, "  old egress %s\n  new egress %s\n", c.Old.Egress, c.New.Egress)
		}
		if c.Old.IngressVerdict != "" && c.Old.IngressVerdict != c.New.IngressVerdict {
			fmt.Fprintf(a.out, "  old ingress %s\n  new ingress %s\n", c.Old.Ingress, c.New.Ingress)
		}
	}
	for _, line := range replayCaveats(r, history.Summary.ShortLines) {
		fmt.Fprintln(a.out, line)
	}
	_, err := fmt.Fprintf(a.out, "%d of %d recorded connections and requests would change.\n", changed, r.Judged)
	return err
}

func nothingJudged(file string) error {
	return fmt.Errorf("%s has no connection that can be judged; record some with: weir observe --all -o json > FILE", file)
}

func changeLine(c replay.Change) string {
	line := printable(fmt.Sprintf("%s -> %s %s: %s becomes %s", c.From, c.To, strings.TrimSpace(c.Port+" "+c.Request), c.Old.Verdict, c.New.Verdict))
	if c.Seen != "" {
		return line + "; " + c.Seen
	}
	return fmt.Sprintf("%s (%s, last at %s)", line, spell.Count(int(c.Count), "time"), c.Last.Local().Format(time.DateTime))
}

// replayCaveats says what a replay could not see.
func replayCaveats(r replay.Result, describe func(history.Summary) []string) (lines []string) {
	for _, u := range r.Unjudged {
		which := spell.Count(int(u.Count), "record")
		if u.Line > 0 {
			which += fmt.Sprint(", such as line ", u.Line)
		}
		lines = append(lines, fmt.Sprintf("not judged: %s: %s", which, printable(u.Reason)))
	}
	for _, w := range r.Warnings {
		lines = append(lines, "warning: "+w)
	}
	if r.Lost > 0 {
		lines = append(lines, "warning: the recording lacks "+spell.Count(int(r.Lost), "lost event"))
	}
	if r.Coverage != nil {
		lines = append(lines, describe(*r.Coverage)...)
	}
	return lines
}

// replayForCI returns the recorded traffic for the step replay of "weir policy ci".
func (a *app) replayForCI(f replayFlags, stdin io.Reader) *ci.Replay {
	judge := func(base, head *folder.Folder) (ci.Replayed, error) {
		result, err := a.diffRecorded(f, stdin, base, head)
		if err != nil {
			return ci.Replayed{}, err
		}
		if result.Judged == 0 {
			return ci.Replayed{}, nothingJudged(f.file)
		}

		out := ci.Replayed{Judged: result.Judged, Caveats: replayCaveats(result, history.Summary.Lines)}
		for _, c := range result.Changes {
			out.Changes = append(out.Changes, ci.ReplayedChange{Text: changeLine(c), Denied: c.New.Verdict == "deny", Count: c.Count})
		}
		return out, nil
	}
	return &ci.Replay{File: f.file, Judge: judge}
}
