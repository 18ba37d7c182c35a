package history

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Version is that of the file: JSON lines with a header, the coverage of each node, and then rows, each after its ends.
const Version = 1

// Limits of a file.
const (
	MaxRows  = 2_000_000
	maxLine  = 1 << 20
	maxBytes = 2 << 30
)

// ErrNewer says that a later version of Weir has written the file.
var ErrNewer = errors.New("a newer version of Weir has written this history; upgrade this one")

type header struct {
	Version   int       `json:"weirHistory"`
	Since     time.Time `json:"since,omitzero"`
	Until     time.Time `json:"until"`
	Rows      int       `json:"rows"`
	Position  string    `json:"position,omitempty"`
	Notes     []string  `json:"notes,omitempty"`
	Namespace string    `json:"namespace,omitempty"`
}

type line struct {
	Node *Coverage `json:"node,omitzero"`
	End  *End      `json:"end,omitzero"`
	Row  *Row      `json:"row,omitzero"`
	Ends [2]int    `json:"ends,omitzero"` // of Row, counted from 1
}

// IsFile reports whether a text begins like an unpacked history. A tool such as jq may have sorted the members of the header.
func IsFile(beginning []byte) bool {
	in := jsontext.NewDecoder(bytes.NewReader(beginning), jsontext.AllowInvalidUTF8(true))
	if first, err := in.ReadToken(); err != nil || first.Kind() != '{' {
		return false
	}

	for in.PeekKind() == '"' {
		token, _ := in.ReadToken() // the next call fails too
		name := token.String()
		if name == "weirHistory" {
			return true
		}
		if err := in.SkipValue(); err != nil {
			// Only these can be longer than the beginning.
			return errors.Is(err, io.ErrUnexpectedEOF) && (name == "notes" || name == "position")
		}
	}
	return false
}

// Write writes the record unpacked.
func (r *Record) Write(to io.Writer) error {
	buffer := bufio.NewWriterSize(to, 64<<10)
	out := jsontext.NewEncoder(buffer, jsontext.AllowInvalidUTF8(true))
	err := json.MarshalEncode(out, header{
		Version:   Version,
		Since:     r.Since,
		Until:     r.Until,
		Rows:      len(r.Rows()),
		Position:  r.Position,
		Notes:     r.Notes,
		Namespace: r.Namespace,
	})
	write := func(l line) {
		if err == nil {
			err = json.MarshalEncode(out, &l)
		}
	}

	for _, n := range r.Nodes {
		write(line{Node: &n})
	}

	numbers := map[*End]int{}
	for _, row := range r.Rows() {
		l := line{Row: new(*row)}
		for i, e := range []*End{row.From, row.To} {
			if numbers[e] == 0 {
				numbers[e] = len(numbers) + 1
				write(line{End: e})
			}
			l.Ends[i] = numbers[e]
		}
		l.Row.From, l.Row.To = nil, nil
		write(l)
	}
	return errors.Join(err, buffer.Flush())
}

// Read reads what Write wrote, whole or not at all.
func Read(from io.Reader) (*Record, error) {
	var all wholeSet
	r, err := readInto(&all, from)
	if err == nil {
		r.Set = all.Set
	}
	return r, err
}

// Read replaces the rows of the table by those of a file, and keeps its bounds meanwhile. The record has all but the rows.
// After an error, the table is empty.
func (t *Table) Read(from io.Reader) (*Record, error) {
	empty := Table{Limit: t.Limit, Bytes: t.Bytes}
	*t = empty
	r, err := readInto(&filling{table: t}, from)
	if err != nil {
		*t = empty
	}
	return r, err
}

func readInto(to receiver, from io.Reader) (*Record, error) {
	limited := &io.LimitedReader{R: from, N: maxBytes}
	r, err := read(to, limited)
	if limited.N == 0 {
		return nil, fmt.Errorf("the history has more than %d GiB when unpacked; ask for a shorter time or one namespace", maxBytes>>30)
	}
	return r, err
}

func read(to receiver, from io.Reader) (*Record, error) {
	lines := bufio.NewScanner(from)
	lines.Buffer(make([]byte, 64<<10), maxLine)

	var h header
	lines.Scan()
	switch err := errors.Join(lines.Err(), json.Unmarshal(lines.Bytes(), &h)); {
	case h.Version > Version:
		return nil, ErrNewer
	case lines.Err() != nil && !errors.Is(lines.Err(), bufio.ErrTooLong):
		return nil, lines.Err()
	case string(bytes.TrimSpace(lines.Bytes())) == "{":
		return nil, errors.New("each object of a history must be on one line, as jq -c prints it")
	case err != nil || h.Version != Version:
		return nil, errors.New("the first line is not the header of a history")
	case h.Rows > MaxRows:
		return nil, fmt.Errorf("the history has %d rows, but the limit is %d; ask for a shorter time or one namespace", h.Rows, MaxRows)
	}

	r := &Record{Since: h.Since, Until: h.Until, Position: h.Position, Notes: h.Notes, Namespace: h.Namespace}
	var rows, ends int
	for number := 2; lines.Scan(); number++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue // editors and shells add these; the count of rows shows whether one is lost
		}

		var l line
		switch err := json.Unmarshal(lines.Bytes(), &l); {
		case err != nil:
			return nil, fmt.Errorf("the history is damaged in line %d: %w", number, errors.Join(lines.Err(), err))
		case l.Node != nil && ends == 0 && number < MaxRows:
			r.Nodes = append(r.Nodes, *l.Node)
		case l.End != nil && ends < 2*rows+2:
			to.addEnd(l.End)
			ends++
		case rows >= h.Rows || !l.isValidRow(ends):
			return nil, fmt.Errorf("the history is damaged in line %d, which is no valid row", number)
		default:
			to.addRow(l.Row, l.Ends[0]-1, l.Ends[1]-1, h.Until)
			rows++
		}
	}

	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return nil, fmt.Errorf("the history is damaged after %d rows: a line has more than %d MiB", rows, maxLine>>20)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("the history cannot be read after %d rows: %w", rows, err)
	}
	if rows != h.Rows {
		return nil, fmt.Errorf("the history is cut short: it has %d of %d rows", rows, h.Rows)
	}
	return r, nil
}

// isValidRow reports whether the line has a valid row, whose ends are among those read so far.
func (l *line) isValidRow(ends int) bool {
	return l.Row != nil && min(l.Ends[0], l.Ends[1]) >= 1 && max(l.Ends[0], l.Ends[1]) <= ends && l.Row.valid()
}

func (r *Row) valid() bool {
	return slices.Contains([]string{Allowed, Audited, Denied}, r.Outcome) &&
		r.Example.FromAddr.IsValid() && r.Example.ToAddr.IsValid() &&
		(r.LastPort == 0 || r.LastPort >= r.Port)
}
