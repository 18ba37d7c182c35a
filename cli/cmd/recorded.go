package cmd

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/weirnet/weir/api/v1/gen"
)

// maxEvent is the longest line of an event.
const maxEvent = 1 << 20

// readRecorded calls each with the events of a file, one a line; "-" is stdin. It unpacks a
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
	lenient := json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	lines := bufio.NewReaderSize(in, maxEvent)
	var e gen.Event
	for line := 1; ; line++ {
		text, err := lines.ReadSlice('\n')
		if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
			return fmt.Errorf("%s:%d: %w", name, line, err)
		}
		e = gen.Event{}
		switch text = bytes.TrimSpace(text); {
		case len(text) == 0:
		case json.Unmarshal(text, &e, lenient) == nil:
			each(&e, line)
		case err == io.EOF && line > 1 && text[0] == '{':
			fmt.Fprintf(a.errOut, "warning: %s:%d: the last line is unfinished, and was left out\n", name, line)
		default:
			return fmt.Errorf("%s:%d: the line is not a JSON event of weir monitor; record the flows with: weir monitor -o json > FILE", name, line)
		}
		if err == io.EOF {
			return nil
		}
	}
}
