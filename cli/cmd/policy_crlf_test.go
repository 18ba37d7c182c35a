package cmd

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

func crlf(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

// Git on Windows writes CRLF, some editors a byte order mark, and PowerShell's ">" UTF-16.
func TestTextFilesOfWindowsGiveTheSameAnswers(t *testing.T) {
	answers := func(encode func(string) string) (all string) {
		dir := t.TempDir()
		for _, name := range []string{"namespaces.yaml", "pods.yaml", "policies.yaml", "rates.yaml", "shop_test.yaml", "lab/outside.yaml"} {
			text, err := os.ReadFile(filepath.Join("../../examples/shop", name))
			require.NoError(t, err)
			write(t, filepath.Join(dir, name), encode(string(text)))
		}
		for _, command := range []string{"validate", "lint", "test", "table", "explain shop/frontend shop/api http -f"} {
			code, out, errOut := runWeir(t, append(strings.Fields("policy "+command), dir)...)
			require.Equal(t, exitOK, code, out+errOut)
			all += strings.ReplaceAll(out, dir, "")
		}
		return all
	}
	want := answers(func(text string) string { return text })
	require.Equal(t, want, answers(crlf))
	require.Equal(t, want, answers(func(text string) string { return "\ufeff" + crlf(text) }))
	require.Equal(t, want, answers(func(text string) string {
		out, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+crlf(text))))
		require.NoError(t, err)
		return string(out)
	}))
}

func TestFmtKeepsCRLF(t *testing.T) {
	const text = "# comment\nkind:   Namespace\napiVersion: v1\nmetadata: {name: a}\n"
	name := filepath.Join(t.TempDir(), "a.yaml")
	write(t, name, text)
	_, want, _ := runWeir(t, "policy", "fmt", name)
	write(t, name, crlf(text))
	for _, flag := range []string{"-w", "--check"} {
		code, out, errOut := runWeir(t, "policy", "fmt", flag, name)
		require.Equal(t, exitOK, code, out+errOut)
	}
	got, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, crlf(want), string(got))
}

func TestFmtKeepsTheCommentsOfUTF16AndSeparatesFiles(t *testing.T) {
	const text, unended = "kind: Namespace\n---\n# only a comment\n", "kind: ConfigMap\na: |\n  x \nb: c"
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
	require.NoError(t, err)
	inFolderOf(t, map[string]string{"a.yaml": unended, "b.yaml": string(wide)})
	_, out, errOut := runWeir(t, "policy", "fmt", ".")
	require.Equal(t, unended+"\n---\n"+text, out, errOut)
}
