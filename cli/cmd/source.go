package cmd

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) source() *cobra.Command {
	return group("source", "show where the agent reads its objects, and confirm changes there",
		&cobra.Command{Use: "list", Short: "list the agent's directories and files, with their state and the version in force",
			Long: "If a file has a mistake, its last good version stays in force. So do all files of a directory that is missing, " +
				"was replaced by another, or has lost all its files. STATE is one of:\n\n" +
				"- good: the present version is in force\n" +
				"- broken: the file has a mistake; the last good version is in force\n" +
				"- never: the file has a mistake or is missing, and no good version is in force\n" +
				"- held: the directory is missing, replaced or empty; the last good versions are in force\n" +
				"- gone: the file was removed, but some of its objects are kept in force\n" +
				"- waiting: the file may still be incomplete, or counts only after weir source accept\n" +
				"- lost: the file has a mistake, and its last good version cannot be read either\n\n" +
				"SINCE is when the state began. LAST-GOOD is when the version in force was read. " +
				"KEEPS lists the objects that are not in the file any more, but are still in force.\n\n" +
				"An API server is listed as the source kubernetes. It has a line for each kind, for each policy, " +
				"and for other objects with a mistake. A kind is held while it cannot be read.",
			Args: exactArgs(0), RunE: a.sourceList},
		&cobra.Command{Use: "accept DIR", Short: "confirm that the present content of a directory is intended",
			Long: "The agent deletes the objects that DIR does not hold any more, even if DIR is missing, replaced or empty. " +
				"From then on it also reads the YAML in subdirectories, which an older agent did not read.\n\n" +
				"If a file has a mistake, its last good version stays in force, if that can be read. To delete the objects of such a file, " +
				"remove the file.\n\n" +
				"To mark a directory without YAML as empty on purpose, you can instead put an empty file " + emptyMark + " into it.\n\n" +
				"The name kubernetes stands for the API server. " +
				"This node then deletes the policies that it still holds although the server lacks them or refuses their kind. " +
				"For a directory of that name, write ./kubernetes.",
			Args: exactArgs(1), RunE: a.sourceAccept},
	)
}

// emptyMark is manifest.EmptyMark, for the help.
const emptyMark = ".weir-empty"

func (a *app) sourceList(c *cobra.Command, _ []string) error {
	list, err := a.agent().Sources(c.Context())
	if err != nil {
		return err
	}
	return a.show(list, func() error {
		var lines [][]string
		var wrong []string
		for _, s := range list.Sources {
			name := or(s.Path)
			if s.Path == "" {
				name = "API"
			}
			lines = append(lines, []string{name, "-", string(s.State), moment(s.Since), "-", "-"})
			if s.Text != "" {
				wrong = append(wrong, s.Text)
			}
			for _, f := range s.Files {
				rel, err := filepath.Rel(s.Path, f.Path)
				if err != nil || s.Path == "" {
					rel = filepath.Base(f.Path)
				}
				lines = append(lines, []string{name, rel, string(f.State), moment(f.Since), moment(f.LastGood), joined(f.Keeps)})
				if f.Text != "" {
					wrong = append(wrong, f.Text)
				}
			}
		}
		if err := a.rows("SOURCE FILE STATE SINCE LAST-GOOD KEEPS", lines); err != nil {
			return err
		}
		_, err := fmt.Fprint(a.out, strings.Join(append(wrong, ""), "\n"))
		return err
	})
}

// moment prints a time, "-" where there is none.
func moment(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

func (a *app) sourceAccept(c *cobra.Command, args []string) error {
	path := args[0]
	if abs, err := filepath.Abs(path); err == nil && path != source.Kubernetes && a.remote == nil {
		path = abs
	}
	s, err := a.agent().AcceptSource(c.Context(), path)
	if err != nil {
		return err
	}
	return a.show(s, func() error {
		line := fmt.Sprintf("accepted %s with %s; state %s", s.Path, spell.Count(len(s.Files), "file"), s.State)
		if s.State != gen.SourceGood {
			line += "; see: weir source list"
		}
		_, err := fmt.Fprintln(a.out, line)
		return err
	})
}

// origin is where a policy in force comes from: its file, the version of the file, and
// the time since which that version has been in force.
type origin struct {
	file  gen.SourceFile
	known bool
}

// origins finds the files of sources by their paths.
func origins(list gen.SourceList) map[string]origin {
	out := map[string]origin{}
	for _, s := range list.Sources {
		for _, f := range s.Files {
			out[f.Path] = origin{f, true}
		}
	}
	return out
}

// columns are SINCE, VERSION and STATE of "policy list --in-force".
func (v origin) columns() []string {
	if !v.known {
		return []string{"-", "-", "-"}
	}
	return []string{moment(v.file.LastGood), v.file.Sha256[:min(12, len(v.file.Sha256))], string(v.file.State)}
}
