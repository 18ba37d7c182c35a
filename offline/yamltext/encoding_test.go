package yamltext

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestADecodedTextIsEncodedAsItWas(t *testing.T) {
	for name, raw := range map[string]string{
		"UTF-8":                 "ä\n",
		"UTF-8 with a mark":     "\ufeffä\n",
		"UTF-16, little-endian": "\xff\xfe\xe4\x00\n\x00",
		"UTF-16, big-endian":    "\xfe\xff\x00\xe4\x00\n",
	} {
		text := UTF8([]byte(raw))
		require.Equal(t, "ä\n", string(text), name)

		again, err := EncodingOf([]byte(raw)).NewEncoder().Bytes(text)
		require.NoError(t, err, name)
		require.Equal(t, raw, string(again), name)
	}
}
