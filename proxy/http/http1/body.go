package http1

import (
	"bytes"
	"math"
	"regexp"
	"slices"
	"strconv"
)

const (
	untilClose = math.MaxInt64 // the length of a body that ends with its connection
	maxLine    = 60 << 10      // of a chunk's size or a trailer
)

// lineKind is a part of the chunked coding.
type lineKind uint8

const (
	noLine lineKind = iota
	sizeLine
	dataEnd
	trailerLine
)

// Body follows the framing of one message. The zero value is an empty body.
type Body struct {
	// ForbidsTrailer, unless it is nil, names further fields that a request may not have as trailers.
	ForbidsTrailer func(name string) bool

	remaining int64    // bytes of data before the next line
	next      lineKind // noLine: the body ends after the data
	strict    bool     // it is the body of a request
}

// Done reports whether Scan has reached the end of the message.
func (b *Body) Done() bool { return b.remaining == 0 && b.next == noLine }

// Scan returns how many bytes at the start of p are a valid continuation of the body. It takes a
// line only when it is complete, so the next call must begin with the rest.
func (b *Body) Scan(p []byte) (n int, err error) {
	for {
		data := min(b.remaining, int64(len(p)-n))
		n += int(data)
		b.remaining -= data
		if n == len(p) || b.Done() {
			return n, nil
		}

		length := bytes.IndexByte(p[n:min(len(p), n+maxLine)], '\n') + 1
		if length == 0 && len(p)-n < maxLine {
			return n, nil
		}
		if length == 0 {
			return n, errLongLine
		}
		if err := b.readLine(p[n : n+length]); err != nil {
			return n, err
		}
		n += length
	}
}

const (
	token  = "[-!#$%&'*+.^_`|~0-9A-Za-z]+"
	quoted = `"([^"\\\x00-\x08\x0a-\x1f\x7f]|\\[^\x00-\x08\x0a-\x1f\x7f])*"`
)

var (
	extensions = regexp.MustCompile(`^([ \t]*;[ \t]*` + token + `([ \t]*=[ \t]*(` + token + `|` + quoted + `))?)*[ \t]*$`)
	errChunk   = malformed("a chunk of the body is malformed")

	// headOnly must not be trailers, because some servers add trailers to the headers.
	headOnly = []string{"Host", "Content-Length", "Transfer-Encoding", "Connection", "Upgrade"}
)

func (b *Body) readLine(line []byte) error {
	text, ok := bytes.CutSuffix(line, []byte("\r\n"))
	switch {
	case !ok, b.next == dataEnd && len(text) > 0:
		return errChunk
	case b.next == dataEnd:
		b.next = sizeLine
	case b.next == sizeLine:
		return b.readSize(text)
	case len(text) == 0:
		b.next = noLine
	case b.strict:
		return b.checkTrailer(splitField(string(line)))
	}
	return nil
}

func (b *Body) readSize(text []byte) error {
	digits := bytes.IndexAny(text, "; \t")
	if digits < 0 {
		digits = len(text)
	}

	size, err := strconv.ParseUint(string(text[:digits]), 16, 63)
	if err != nil || (b.strict && digits > 16) {
		return errChunk
	}
	if b.strict && digits < len(text) && !extensions.Match(text[digits:]) {
		return errChunk
	}

	b.remaining = int64(size)
	b.next = dataEnd
	if size == 0 {
		b.next = trailerLine
	}
	return nil
}

func (b *Body) checkTrailer(name, value string) error {
	switch {
	case !isField(name, value):
		return malformed("a trailer is malformed")
	case slices.ContainsFunc(headOnly, List(name).Is), b.ForbidsTrailer != nil && b.ForbidsTrailer(name):
		return malformed("a trailer could replace a header by which the request was judged")
	}
	return nil
}
