package cmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/pkg/offline/replay"
	"github.com/weirnet/weir/pkg/spell"
)

const replayHelp = "With --replay it compares only recorded connections and requests: those of weir observe -o json, weir monitor -o json,\n" +
	"hubble observe -o jsonpb or an export. Their ends have the recorded labels and addresses, so pods that are gone count too.\n"

func (a *app) replay(file string, stdin io.Reader, old, now *folder.Folder) error {
	a.progress.step("reading flows")
	recording := replay.NewRecording()
	if err := a.readRecorded(file, stdin, recording.Add); err != nil {
		return err
	}
	a.progress.step("comparing")
	r, err := recording.Diff(old.Sketch, now.Sketch)
	if err != nil {
		return err
	}
	switch err := a.show(r, func() error { return a.printReplay(r) }); {
	case err != nil:
		return err
	case r.Judged == 0:
		return fmt.Errorf("%s has no connection that can be judged; record some with: weir observe --all -o json > FILE", file)
	case len(r.Changes) > 0:
		return errNo
	}
	return nil
}

func (a *app) printReplay(r replay.Result) error {
	changed := uint64(0)
	for _, c := range r.Changes {
		changed += c.Count
		what := fmt.Sprintf("%s -> %s %s", c.From, c.To, c.Port)
		if c.Request != "" {
			what += " " + c.Request
		}
		fmt.Fprintf(a.out, "%s: %s becomes %s (%s, last at %s)\n", printable(what), c.Old.Verdict, c.New.Verdict,
			spell.Count(int(c.Count), "time"), c.Last.Local().Format(time.DateTime))
		for _, side := range [][3]string{{"egress", c.Old.Egress, c.New.Egress}, {"ingress", c.Old.Ingress, c.New.Ingress}} {
			if verdict, _, _ := strings.Cut(side[1], ":"); !strings.HasPrefix(side[2], verdict) {
				fmt.Fprintf(a.out, "  old %s %s\n  new %[1]s %[3]s\n", side[0], side[1], side[2])
			}
		}
	}
	for _, u := range r.Unjudged {
		fmt.Fprintf(a.out, "not judged: %s, such as line %d: %s\n", spell.Count(int(u.Count), "record"), u.Line, printable(u.Reason))
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(a.out, "warning:", w)
	}
	if r.Lost > 0 {
		fmt.Fprintf(a.out, "warning: the recording lacks %s\n", spell.Count(int(r.Lost), "lost event"))
	}
	_, err := fmt.Fprintf(a.out, "%d of %d recorded connections and requests would change.\n", changed, r.Judged)
	return err
}
