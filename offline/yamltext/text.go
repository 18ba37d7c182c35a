package yamltext

import (
	"bytes"
	"path/filepath"
	"slices"
)

// ASCII makes the words of a UTF-16 text searchable.
func ASCII(text []byte) []byte {
	if bytes.IndexByte(text, 0) < 0 {
		return text
	}
	return bytes.ReplaceAll(text, []byte{0}, nil)
}

// Contains reports whether a text in UTF-8 or UTF-16 has one of the words.
func Contains(text []byte, words ...string) bool {
	text = ASCII(text)
	return slices.ContainsFunc(words, func(w string) bool { return bytes.Contains(text, []byte(w)) })
}

// HasExtension reports whether a file is named like YAML or JSON.
func HasExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}
