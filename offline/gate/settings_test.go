package gate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWrongSettingsNameTheirCause(t *testing.T) {
	for text, want := range map[string]string{
		"roots: [a]":               `unknown field "roots"`,
		"root: a":                  "root",
		"kube-version: 1.30":       "needs quotes",
		"ignore: [WL005]":          "not the code of a warning or a note",
		"fail-on-diff: yes please": "give never, opens or any",
		"root: [a]\nroot: [b]":     "already set",
	} {
		_, err := parse([]byte(text))
		require.ErrorContains(t, err, want, text)
	}
}

func FuzzNoSettingsWeakenThemselves(f *testing.F) {
	f.Add("\ufeffnew-only: true\r\nvar: {PORT: 80}\r\nkube-version: '1.30'\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := parse([]byte(text)); err == nil {
			require.Empty(t, Changes(*s, *s))
		}
	})
}
