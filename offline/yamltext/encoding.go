package yamltext

import (
	"bytes"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// UTF8 decodes a text that begins with a byte order mark, and returns any other as it is.
// What is not valid in UTF-16 becomes utf8.RuneError.
func UTF8(raw []byte) []byte {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil {
		return raw
	}
	return text
}

// EncodingOf returns the encoding that undoes UTF8, with the byte order mark.
func EncodingOf(raw []byte) encoding.Encoding {
	switch {
	case bytes.HasPrefix(raw, []byte("\xff\xfe")):
		return unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM)
	case bytes.HasPrefix(raw, []byte("\xfe\xff")):
		return unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM)
	case bytes.HasPrefix(raw, []byte(byteOrderMark)):
		return unicode.UTF8BOM
	}
	return encoding.Nop
}
