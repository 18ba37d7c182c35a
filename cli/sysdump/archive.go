package sysdump

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	// MaxSize is the limit of an archive, in bytes.
	MaxSize = 20_000_000
	// MaxPart is the limit of an uncompressed part, in bytes.
	MaxPart = 256 << 20
	// Mark begins the ZIP comment of every archive.
	Mark = "Weir sysdump"

	maxNote  = 400  // bytes
	overhead = 1024 // more than the ZIP headers, name and note of a part, or than the end of the archive
)

// Archive collects parts in memory.
type Archive struct {
	file     bytes.Buffer
	zip      *zip.Writer
	room     int // bytes
	leftOut  int // parts
	redactor *redactor
}

// New returns an empty archive.
func New(redact bool) *Archive {
	a := &Archive{room: MaxSize - overhead}
	a.zip = zip.NewWriter(&a.file)
	a.zip.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) { return compressor(w), nil })
	if redact {
		a.redactor = &redactor{aliases: map[string]string{}}
	}
	return a
}

func compressor(w io.Writer) io.WriteCloser {
	c, _ := flate.NewWriter(w, flate.BestSpeed) // the level is valid
	return c
}

func compressedSize(data []byte) int {
	var b bytes.Buffer
	c := compressor(&b)
	c.Write(data)
	c.Close()
	return b.Len()
}

// Add adds a part. The name has at most 100 bytes, and its ending gives the format: .json, .log
// (lines of slog) or .txt. problem says why the data is incomplete; it may be nil.
func (a *Archive) Add(name string, data []byte, problem error) {
	if a.room < 4*overhead {
		a.leftOut++
		return
	}
	var notes []string
	if a.redactor != nil {
		data, problem = a.redactor.part(name, data, problem)
	}
	whole := len(data)
	data = data[:min(whole, MaxPart)]
	size := compressedSize(data)
	for ; size > a.room/2; size = compressedSize(data) {
		data = data[:len(data)/2]
	}
	if len(data) < whole {
		notes = append(notes, fmt.Sprintf("cut after %d of %d bytes", len(data), whole))
	}
	if problem != nil {
		notes = append(notes, strings.Join(strings.Fields(problem.Error()), " "))
	}
	note := strings.Join(notes, "; ")
	a.room -= size + overhead
	w, err := a.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now(), Comment: note[:min(len(note), maxNote)]})
	if err == nil {
		_, err = w.Write(data)
	}
	if err != nil {
		a.leftOut++
	}
}

// Close returns the ZIP file.
func (a *Archive) Close() ([]byte, error) {
	comment := Mark + " of " + time.Now().UTC().Format(time.RFC3339)
	if a.redactor != nil {
		comment += ", redacted"
	}
	if a.leftOut > 0 {
		comment += fmt.Sprintf(", without %d parts that did not fit", a.leftOut)
	}
	if err := a.zip.SetComment(comment); err != nil {
		return nil, err
	}
	err := a.zip.Close()
	return a.file.Bytes(), err
}
