package history

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func sample(t testing.TB) (*Record, string) {
	r := &Record{Until: noon, Nodes: []Coverage{{Node: "a", Watched: []Interval{{noon, noon, 1}}}}}
	r.Add(row(outside(1), pod("web"), 443))
	r.Add(request(Request{Protocol: "HTTP", Method: "GET", Path: "/"}))
	var text strings.Builder
	require.NoError(t, r.Write(&text))
	return r, text.String()
}

func TestAFileIsReadWholeOrRefusedWithItsReason(t *testing.T) {
	want, text := sample(t)
	got, err := Read(strings.NewReader(text))
	require.NoError(t, err)
	require.Equal(t, want.Rows(), got.Rows())
	require.Equal(t, want.Nodes, got.Nodes)
	for length := range len(text) - 1 {
		_, err := Read(strings.NewReader(text[:length]))
		require.Error(t, err)
	}
	for _, c := range [][3]string{
		{`"weirHistory":1`, `"weirHistory":2`, "newer version"},
		{`"weirHistory":1`, `"a":1`, "not the header"},
		{`"rows":2`, `"rows":3`, "cut short"},
		{`"rows":2`, `"rows":3000000`, "the limit is"},
		{`[1,2]`, `[1,9]`, "damaged in line 5"},
		{`allowed`, "\x00", "damaged in line 5"},
		{`GET`, strings.Repeat("x", maxLine), "more than 1 MiB"},
	} {
		_, err := Read(strings.NewReader(strings.Replace(text, c[0], c[1], 1)))
		require.ErrorContains(t, err, c[2])
	}
}

func TestBlankLinesAtTheEndOfAFileAreNoDamage(t *testing.T) {
	want, text := sample(t)
	for _, end := range []string{"\n", "\n\n", "\r\n", " \t\n "} {
		got, err := Read(strings.NewReader(text + end))
		require.NoError(t, err)
		require.Equal(t, want.Rows(), got.Rows())
	}

	withoutLastRow := text[:strings.LastIndex(text, `{"row"`)]
	_, err := Read(strings.NewReader(withoutLastRow + "\n"))
	require.ErrorContains(t, err, "cut short")
}

func TestADumpHasBodiesOrBatchesOfACollector(t *testing.T) {
	want, file := sample(t)
	for _, format := range []string{"%s\n\n", `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"other"}}]},` +
		`{"scope":{"name":"weir.history"},"logRecords":[{"body":{"stringValue":%q}}]}]}]}` + "\n"} {
		var dump []byte
		for _, r := range append(want.Rows(), want.Rows()...) {
			body, err := r.LogBody()
			require.NoError(t, err)
			dump = fmt.Appendf(dump, format, body)
		}
		require.True(t, IsDump(dump[:16]))
		got, err := ReadDump(bytes.NewReader(dump))
		require.NoError(t, err)
		require.Equal(t, want.Rows(), got.Rows())
	}
	require.False(t, IsDump([]byte(file)))
	_, err := ReadDump(strings.NewReader(`{"from":{}}`))
	require.ErrorContains(t, err, "line 1 of the dump: it is no complete row")
}

func FuzzRead(f *testing.F) {
	r, text := sample(f)
	body, _ := r.Rows()[0].LogBody()
	f.Add(text)
	f.Add(string(body))
	f.Fuzz(func(t *testing.T, text string) {
		r, err := Read(strings.NewReader(text))
		_, errOfTable := (&Table{Limit: 1, Bytes: 1}).Read(strings.NewReader(text))
		require.Equal(t, err == nil, errOfTable == nil)
		if err != nil {
			if r, err = ReadDump(strings.NewReader(text)); err != nil {
				return
			}
		}
		r.Summary("").Lines()
		table := Table{Limit: 1}
		for _, row := range r.Rows() {
			row.Event()
			table.Add(*row, noon)
			widenAll(&table.set, row.Key, 2)
		}
		table.Expire(1, noon)
		var written bytes.Buffer
		require.NoError(t, r.Write(&written))
		again, err := Read(&written)
		require.NoError(t, err)
		require.Len(t, again.Rows(), len(r.Rows()))
	})
}

func TestAHistoryIsRecognisedWithSortedKeys(t *testing.T) {
	const sorted = `{"notes":["a"],"rows":0,"until":"2026-01-01T00:00:00Z","weirHistory":1}`
	require.True(t, IsFile([]byte(sorted)))
	_, err := Read(strings.NewReader(sorted))
	require.NoError(t, err)
	require.True(t, IsFile([]byte(`{"notes":["longer than the beginn`)))

	const indented = "{\n  \"rows\": 0,\n  \"weirHistory\": 1\n}\n"
	require.True(t, IsFile([]byte(indented)))
	_, err = Read(strings.NewReader(indented))
	require.ErrorContains(t, err, "jq -c")

	for _, other := range []string{"", "[]", `{"flow":{"weirHistory":1}}`, `{"type":"weirHistory"}`, `{"flow":{"time":"20`, `{"rows":1,"unt`} {
		require.False(t, IsFile([]byte(other)), other)
	}
}
