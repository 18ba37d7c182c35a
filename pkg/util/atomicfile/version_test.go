package atomicfile

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyAGreaterVersionIsRefused(t *testing.T) {
	for _, text := range []string{`{"version":3}`, `{"a":[],"version":3}`, `{"version":3}` + "\nmore lines"} {
		assert.ErrorContains(t, CheckVersion("a.json", []byte(text), 2), "a.json", text)
	}
	for _, text := range []string{`{"version":2}`, `{"version":1}`, `{"a":{"version":3}}`, `[{"version":3}]`, `{"version":3`, `null`, ``} {
		assert.NoError(t, CheckVersion("a.json", []byte(text), 2), text)
	}
}

func TestAnEmptyFileDoesNotCountAsUnversioned(t *testing.T) {
	for text, want := range map[string]bool{`{"a":1}`: true, `{"a":null}`: true, `{"a":1,"version":0}`: false, `{"b":1}`: false, `{}`: false, `null`: false, ``: false} {
		assert.Equal(t, want, Unversioned([]byte(text), "a"), text)
	}
}
