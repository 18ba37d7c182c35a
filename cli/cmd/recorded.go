package cmd

import (
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/internal/offline/recorded"
)

// readRecorded calls each with the events of a file of Weir or Hubble; "-" is stdin. It unpacks a
// file whose name ends in .gz, and skips a last line that a killed writer has left unfinished.
// each must copy an event to keep it.
func (a *app) readRecorded(name string, in io.Reader, each func(e *gen.Event, line int)) error {
	if name == "-" {
		name = "stdin"
	} else {
		f, err := os.Open(name)
		if err != nil {
			return fmt.Errorf("reading flows: %w", err)
		}
		defer f.Close()
		if in = f; strings.HasSuffix(name, ".gz") {
			if in, err = gzip.NewReader(f); err != nil {
				return fmt.Errorf("reading flows from %s: %w", name, err)
			}
		}
	}
	warnings, err := recorded.Read(name, in, each)
	for _, w := range warnings {
		fmt.Fprintln(a.errOut, "warning:", w)
	}
	return err
}
