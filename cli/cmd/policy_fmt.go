package cmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) policyFmt() *cobra.Command {
	var write, check bool
	c := &cobra.Command{Use: "fmt PATH...", Short: "format policy YAML in one canonical form, and keep its comments",
		Long: policyPathHelp + " JSON files are not changed.\n\n" +
			"The command prints the formatted text, or with -w writes it back to the files. If formatting would lose a part of a file, " +
			"it reports the file and leaves it as it is.\n\n" +
			"With --check, it only names the files that are not in canonical form. The exit code is 1 if there is one.",
		Example: "  weir policy fmt -w policies\n  weir policy fmt --check policies",
		Args:    atLeastArgs(1)}
	c.Flags().BoolVarP(&write, "write", "w", false, "write the formatted text back to the files, each by renaming a temporary file")
	c.Flags().BoolVar(&check, "check", false, "only name the files that are not in canonical form")
	c.RunE = func(c *cobra.Command, args []string) error {
		if write && check {
			return usageError{"--write and --check exclude each other; give one of them"}
		}
		return a.runFmt(c.InOrStdin(), args, write, check)
	}
	return c
}

func (a *app) runFmt(in io.Reader, paths []string, write, check bool) error {
	files, err := fmtFiles(paths)
	if err != nil {
		return err
	}
	no := false
	var unformatted [][]string
	for i, name := range files {
		var text []byte
		if name == "-" {
			text, err = manifest.ReadAll(in, manifest.MaxOfflineBytes)
		} else {
			text, err = manifest.ReadFile(name)
		}
		if err != nil {
			return err
		}
		out, err := yamltext.Format(text)
		if err != nil {
			fmt.Fprintln(a.errOut, objects.ProblemsOf(err, workspace.PrintableName(name))[0])
			no = true
			continue
		}
		switch {
		case check:
			if !bytes.Equal(text, out) {
				no = true
				unformatted = append(unformatted, []string{workspace.PrintableName(name)})
				if a.width == 0 {
					fmt.Fprintln(a.out, workspace.PrintableName(name))
				}
			}
		case write && name != "-":
			if bytes.Equal(text, out) {
				continue
			}
			if err := amend.Save(amend.FileEdit{Path: name, Before: text, After: out}); errors.Is(err, amend.ErrLinked) {
				fmt.Fprintln(a.errOut, err)
				no = true
				continue
			} else if err != nil {
				return err
			}
			fmt.Fprintln(a.out, workspace.PrintableName(name))
		default:
			if i < len(files)-1 && !bytes.HasSuffix(out, []byte("\n")) {
				out = append(out, '\n')
			}
			if i > 0 {
				fmt.Fprintln(a.out, "---")
			}
			if _, err := a.out.Write(out); err != nil {
				return err
			}
		}
	}
	if len(unformatted) > 0 && a.width > 0 {
		fmt.Fprint(a.out, layout.Answer{
			Result:   "not in canonical form: " + spell.Count(len(unformatted), "file"),
			Evidence: []layout.Fact{{Items: unformatted}},
			Hint:     "give -w in place of --check to rewrite the files",
		}.Text(a.width))
	}
	if no {
		return errNo
	}
	return nil
}

// fmtFiles lists the YAML files of the paths.
func fmtFiles(paths []string) ([]string, error) {
	var files, rest []string
	for _, p := range paths {
		if p == "-" {
			files = append(files, p)
			continue
		}
		rest = append(rest, p)
	}
	sets, err := fileSets(rest)
	if err != nil {
		return nil, err
	}
	for _, s := range sets {
		names := s
		if workspace.IsFolder(s[0]) {
			if names, err = folder.Files(s[0]); err != nil {
				return nil, err
			}
		}
		for _, name := range names {
			if filepath.Ext(name) != ".json" {
				files = append(files, name)
			}
		}
	}
	return files, nil
}
