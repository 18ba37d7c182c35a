package history

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// LogScope is the instrumentation scope of the OTLP logs that hold rows.
const LogScope = "weir.history"

const maxDumpLine = 64 << 20 // a collector writes a whole batch into one line

// An engine may sort the members of a row.
var dumpBeginning = regexp.MustCompile(`^\s*\{\s*"(from"\s*:\s*\{|days"|resourceLogs")`)

// dumpLine is a row, or a batch of the collector's file exporter.
type dumpLine struct {
	Row
	ResourceLogs []struct {
		ScopeLogs []struct {
			Scope struct {
				Name string `json:"name"`
			} `json:"scope"`
			LogRecords []struct {
				Body struct {
					Text string `json:"stringValue"`
				} `json:"body"`
			} `json:"logRecords"`
		} `json:"scopeLogs"`
	} `json:"resourceLogs"`
}

// LogBody returns the row with its ends, as one line of a dump.
func (r *Row) LogBody() ([]byte, error) { return json.Marshal(r, jsontext.AllowInvalidUTF8(true)) }

// IsDump reports whether a text begins like the input of ReadDump.
func IsDump(beginning []byte) bool { return dumpBeginning.Match(beginning) }

// ReadDump reads the bodies of OTLP logs, one in each line, or the JSON of the collector's file exporter.
// The record has no coverage; it ends with its newest row.
func ReadDump(from io.Reader) (*Record, error) {
	r := &Record{}
	lines := bufio.NewScanner(from)
	lines.Buffer(make([]byte, 64<<10), maxDumpLine)

	for number := 1; lines.Scan(); number++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		if err := r.addDumped(lines.Bytes()); err != nil {
			return nil, fmt.Errorf("line %d of the dump: %w; export only the bodies of the scope %s, one in each line",
				number, errors.Join(lines.Err(), err), LogScope)
		}
		if len(r.rows) > MaxRows {
			return nil, fmt.Errorf("the dump has more than %d distinct rows; export a shorter time or one namespace", MaxRows)
		}
	}

	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("the dump cannot be read after %d rows: %w", len(r.rows), err)
	}
	return r, nil
}

func (r *Record) addDumped(text []byte) error {
	var l dumpLine
	if err := json.Unmarshal(text, &l); err != nil {
		return err
	}

	if l.ResourceLogs == nil {
		if l.From == nil || l.To == nil || !l.valid() {
			return errors.New("it is no complete row")
		}
		r.Add(l.Row)
		r.Until = latest(r.Until, l.Last)
	}

	for _, resource := range l.ResourceLogs {
		for _, logs := range resource.ScopeLogs {
			if logs.Scope.Name != LogScope {
				continue
			}
			for _, record := range logs.LogRecords {
				if err := r.addDumped([]byte(record.Body.Text)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
