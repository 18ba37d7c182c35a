package traffic

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weirnet/weir/api/v1/gen"
)

// maxRecord is the size at which a record that has not ended is refused, in bytes.
const maxRecord = 1 << 20

const howToRecord = "record the flows with weir observe -o json, weir monitor -o json or hubble observe -o jsonpb"

const timeForm = `a time such as "2026-01-02T15:04:05Z"`

var lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// ReadEvents calls each with the events of a sequence or an array of JSON objects; each must copy an
// event to keep it. The warnings name what was left out.
func ReadEvents(name string, from io.Reader, each func(e *gen.Event, line int)) (warnings []string, err error) {
	in := &input{from: transform.NewReader(from, unicode.BOMOverride(transform.Nop))}
	in.decoder = jsontext.NewDecoder(in, lenient)

	var e gen.Event
	h := hubble{seen: map[socket]time.Time{}, labels: map[string][]string{}}
	for first := true; ; first = false {
		text, line, err := in.next()
		switch {
		case in.err != nil:
			return nil, fmt.Errorf("%s:%d: %w", name, line, in.err)
		case err == io.EOF:
			return append(warnings, h.warnings(name)...), nil
		case errors.Is(err, io.ErrUnexpectedEOF) && !first: // its writer was killed
			unfinished := fmt.Sprintf("%s:%d: the last line is unfinished, and was left out", name, line)
			return append(slices.Concat(warnings, h.warnings(name)), unfinished), nil
		case err != nil || text.Kind() != '{':
			return nil, fmt.Errorf("%s:%d: the line is not a JSON event%s; %s", name, line, syntaxCause(err), howToRecord)
		}

		e = gen.Event{}
		wanted, err := decode(text, &e, &h)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", name, line, err)
		}
		if wanted && e.Type == "" && warnings == nil {
			warnings = []string{fmt.Sprintf(`%s:%d: the object has neither the field "type" nor "flow"; %s`, name, line, howToRecord)}
		}
		if wanted {
			each(&e, line)
		}
	}
}

func syntaxCause(err error) string {
	if wrong, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Sprintf(" (%v)", wrong.Err)
	}
	return ""
}

// decode tells the formats apart by their fields, and reports whether a record makes an event.
func decode(text jsontext.Value, e *gen.Event, h *hubble) (bool, error) {
	err := json.Unmarshal(text, e, lenient)
	if err == nil && e.Type != "" {
		return true, checkWords(e)
	}

	var fields map[string]jsontext.Value
	if err := json.Unmarshal(text, &fields, lenient); err != nil {
		return false, err
	}
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return fields[name] != nil })
	}

	switch {
	case has("flow", "lost_events", "lostEvents", "node_status", "nodeStatus", "agent_event", "debug_event"):
		return h.response(text, e)
	case has("IP", "l4", "Type", "event_type"):
		return h.bareFlow(text, e)
	case err != nil:
		return false, wrongField(err)
	}
	return true, nil
}

// checkWords refuses values that would silently change what an event means.
func checkWords(e *gen.Event) error {
	switch {
	case e.Verdict != "" && !e.Verdict.Valid():
		return fmt.Errorf(`the field "verdict" must be allow or deny, not %q`, e.Verdict)
	case e.Direction != "" && !e.Direction.Valid():
		return fmt.Errorf(`the field "direction" must be ingress or egress, not %q`, e.Direction)
	}
	return nil
}

// wrongField names the field of an error, and the values that it takes.
func wrongField(err error) error {
	wrong, ok := errors.AsType[*json.SemanticError](err)
	if !ok || wrong.GoType == nil {
		return err
	}

	want := "a whole number without quotes"
	switch t := wrong.GoType; {
	case t == reflect.TypeFor[time.Time]():
		want = timeForm
	case t.Kind() == reflect.Struct:
		want = "an object"
	case t.Kind() == reflect.Slice:
		want = "a list"
	case t.Kind() == reflect.String:
		want = "a text in quotes"
	case t.Kind() == reflect.Bool:
		want = "true or false"
	case t.Kind() == reflect.Uint8 || t.Kind() == reflect.Uint16:
		want += fmt.Sprint(", from 0 to ", 1<<t.Bits()-1)
	}
	return fmt.Errorf("the field %q must be %s", fieldName(wrong.JSONPointer), want)
}

func fieldName(p jsontext.Pointer) string { return strings.Join(slices.Collect(p.Tokens()), ".") }

// input splits a stream into records, and knows their lines.
type input struct {
	from     io.Reader
	decoder  *jsontext.Decoder
	newlines int   // in all that the decoder has got
	pending  int   // bytes that it has got for the present record
	err      error // of from, so that a cut archive does not pass for an unfinished line
}

func (in *input) Read(p []byte) (int, error) {
	if in.pending > maxRecord {
		in.err = fmt.Errorf("the record has more than %d bytes; %s", maxRecord, howToRecord)
		return 0, in.err
	}

	n, err := in.from.Read(p)
	if err != nil && err != io.EOF {
		in.err = err
	}
	in.newlines += newlines(p[:n])
	in.pending += n
	return n, err
}

func (in *input) next() (text jsontext.Value, line int, err error) {
	d := in.decoder
	in.pending = 0

	// Skip the brackets of an array of records.
	for err == nil && ((d.PeekKind() == '[' && d.StackDepth() == 0) || d.PeekKind() == ']') {
		_, err = d.ReadToken()
	}
	if err == nil {
		text, err = d.ReadValue()
	}

	rest := d.UnreadBuffer()
	if err != nil {
		rest = bytes.TrimLeft(rest, ", \t\r\n")
	}
	return text, 1 + in.newlines - newlines(text) - newlines(rest), err
}

func newlines(text []byte) int { return bytes.Count(text, []byte{'\n'}) }
