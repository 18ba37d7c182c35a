package cmd

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/sysdump"
)

func (a *app) sysdumpShow() *cobra.Command {
	return &cobra.Command{Use: "show FILE [PART]", Short: "print a summary of a sysdump archive, or one of its parts, without an agent",
		Example: "  weir sysdump show weir-sysdump.zip\n  weir sysdump show weir-sysdump.zip status.json",
		Args:    cobra.MatchAll(atLeastArgs(1), atMostArgs(2)),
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
	fmt.Fprintln(&out, z.Comment)
	nodes, _ := fs.ReadDir(z, "nodes") // only the archive of a cluster has them
	for _, n := range nodes {
		fmt.Fprintf(&out, "== %s\n", n.Name())
		a.printDumpedNode(z, "nodes/"+n.Name()+"/")
	}
	if len(nodes) == 0 {
		a.printDumpedNode(z, "")
	}
	var lines [][]string
	for _, f := range z.File {
		lines = append(lines, []string{f.Name, fmt.Sprint(f.UncompressedSize64), or(f.Comment)})
	}
	err := a.rows("PART BYTES PROBLEM", lines)
	return out.Bytes(), err
}

// printDumpedNode prints the versions and the status in a folder of the archive.
func (a *app) printDumpedNode(z *zip.ReadCloser, folder string) {
	versions, _ := readPart(z, folder+"versions.txt") // the list is useful without them
	fmt.Fprintf(a.out, "%s\n", versions)
	var s gen.Status
	if text, err := readPart(z, folder+"status.json"); err != nil || json.Unmarshal(text, &s) != nil {
		fmt.Fprintln(a.out, "The archive has no status of the agent.")
	} else {
		fmt.Fprintf(a.out, "status: %s\nendpoints: %d, ready %d, degraded %d\n", s.Verdict, s.Endpoints.Total, s.Endpoints.Ready, s.Endpoints.Degraded)
	}
	for _, p := range s.Components {
		a.printWarning(p, z.File[0].Modified)
	}
	fmt.Fprintln(a.out)
}
