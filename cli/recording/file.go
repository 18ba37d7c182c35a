package recording

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// File holds a history, or events of Weir or Hubble.
type File struct {
	Name  string // "-" is Stdin
	Stdin io.Reader
	Warn  func(warning string)
}

// Read sums the events up while it reads them.
func (f File) Read() (Recording, error) { return f.ReadSince(time.Time{}) }

// ReadSince is Read without the connections that were last seen before a time. The zero time leaves none out.
func (f File) ReadSince(since time.Time) (Recording, error) {
	in := newRecordingOfEvents()
	record, err := f.scan(func(e *gen.Event, _ int) { in.addEvent(e, since) })
	if err != nil {
		return Recording{}, err
	}

	if record != nil {
		in = Recording{Record: record}
	}
	in.source = "FILE"
	if since.IsZero() {
		return in, nil
	}

	in.Record.Set = in.Record.Where(func(row *history.Row) bool { return !row.Last.Before(since) })
	if since.After(in.Record.Since) {
		in.Record.Since = since
	}
	return in, nil
}

// ReadForReplay is Read for a replay, which counts connections. It also returns the history, which is empty for events.
func (f File) ReadForReplay() (*replay.Recording, *history.Record, error) {
	sums := replay.NewRecording()
	record, err := f.scan(sums.Add)
	if record != nil {
		sums.AddRecord(record)
	}
	return sums, cmp.Or(record, &history.Record{}), err
}

// scan returns the history in a file, or else calls each with its events.
// It unpacks gzip, and skips a last event that a killed writer has left unfinished. each must copy an event to keep it.
func (f File) scan(each func(e *gen.Event, line int)) (*history.Record, error) {
	name, in := f.Name, f.Stdin
	if name == "-" {
		name = "stdin"
	} else {
		file, err := os.Open(name)
		if err != nil {
			return nil, fmt.Errorf("reading flows: %w", err)
		}
		defer func() { _ = file.Close() }() // it was only read
		in = file
	}

	text := bufio.NewReader(in)
	if magic, _ := text.Peek(2); string(magic) == "\x1f\x8b" || strings.HasSuffix(name, ".gz") {
		unpacked, err := gzip.NewReader(text)
		if err != nil {
			return nil, fmt.Errorf("reading flows from %s: %w", name, err)
		}
		text = bufio.NewReader(unpacked)
	}
	text = bufio.NewReader(transform.NewReader(text, unicode.BOMOverride(transform.Nop)))

	if beginning, _ := text.Peek(text.Size()); history.IsFile(beginning) || history.IsDump(beginning) {
		read := history.ReadDump
		if history.IsFile(beginning) {
			read = history.Read
		}
		record, err := read(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w; weir flows history writes a new file", name, err)
		}
		return record, nil
	}

	warnings, err := traffic.ReadEvents(name, text, each)
	for _, w := range warnings {
		f.Warn(w)
	}
	return nil, err
}

// Save writes a history, packed if the path ends in .gz.
func Save(record *history.Record, path string) (err error) {
	var text bytes.Buffer
	if strings.HasSuffix(path, ".gz") {
		packer := gzip.NewWriter(&text)
		err = errors.Join(record.Write(packer), packer.Close())
	} else {
		err = record.Write(&text)
	}
	if err != nil {
		return err
	}

	return atomicfile.WriteSync(path, text.Bytes(), 0o600)
}
