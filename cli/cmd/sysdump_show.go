package cmd

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/sysdump"
)

func (a *app) sysdumpShow() *cobra.Command {
	return &cobra.Command{Use: "show FILE [PART]", Short: "print a summary of an archive, or one of its parts; needs no agent",
		Args: cobra.MatchAll(atLeastArgs(1), atMostArgs(2)),
		RunE: func(_ *cobra.Command, args []string) error {
			z, err := zip.OpenReader(args[0])
			if err != nil {
				return fmt.Errorf("read %s: %w; give a file that weir sysdump wrote", args[0], err)
			}
			defer z.Close()
			var text []byte
			switch {
			case !strings.HasPrefix(z.Comment, sysdump.Mark) || len(z.File) == 0:
				return fmt.Errorf("%s is another kind of archive; give a file that weir sysdump wrote", args[0])
			case len(args) == 2:
				text, err = readPart(z, args[1])
			default:
				text, err = dumpSummary(z)
			}
			if err != nil {
				return fmt.Errorf("%s: %w; weir sysdump show FILE lists the parts", args[0], err)
			}
			_, err = a.out.Write(bytes.Map(withoutControl, text))
			return err
		}}
}

// withoutControl keeps a stranger's archive from sending commands to the terminal.
func withoutControl(r rune) rune {
	if unicode.IsControl(r) && r != '\n' && r != '\t' {
		return unicode.ReplacementChar
	}
	return r
}

func readPart(z *zip.ReadCloser, name string) ([]byte, error) {
	f, err := z.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, sysdump.MaxPart))
}

// dumpSummary returns the versions, the status and the list of parts.
func dumpSummary(z *zip.ReadCloser) ([]byte, error) {
	var out bytes.Buffer
	a := &app{out: &out}
	versions, _ := readPart(z, "versions.txt") // the list is useful without them
	fmt.Fprintf(&out, "%s\n%s\n", z.Comment, versions)
	var s gen.Status
	if text, err := readPart(z, "status.json"); err != nil || json.Unmarshal(text, &s) != nil {
		fmt.Fprintln(&out, "The archive has no status of the agent.")
	} else {
		fmt.Fprintf(&out, "status: %s\nendpoints: %d, ready %d, degraded %d\n", s.Verdict, s.Endpoints.Total, s.Endpoints.Ready, s.Endpoints.Degraded)
	}
	for _, p := range s.Components {
		a.printWarning(p, z.File[0].Modified)
	}
	fmt.Fprintln(&out)
	var lines [][]string
	for _, f := range z.File {
		lines = append(lines, []string{f.Name, fmt.Sprint(f.UncompressedSize64), or(f.Comment)})
	}
	err := a.rows("PART BYTES PROBLEM", lines)
	return out.Bytes(), err
}
