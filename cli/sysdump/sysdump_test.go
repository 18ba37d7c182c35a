package sysdump

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func closed(t *testing.T, a *Archive) *zip.Reader {
	data, err := a.Close()
	require.NoError(t, err)
	require.LessOrEqual(t, len(data), MaxSize)
	z, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	require.NoError(t, err)
	return z
}

func TestAnArchiveKeepsItsLimitAndNamesItsGaps(t *testing.T) {
	noise := make([]byte, MaxSize+1)
	rand.Read(noise)
	a := New(false)
	a.Add("large.txt", noise, nil)
	a.Add("small.txt", []byte("whole"), nil)
	for i := range 150 {
		a.Add(fmt.Sprintf("%096d.txt", i), noise[:200_000], errors.New(strings.Repeat("e", 5000)))
	}
	z := closed(t, a)
	require.Contains(t, z.File[0].Comment, "of 20000001 bytes")
	small, err := fs.ReadFile(z, "small.txt")
	require.NoError(t, err)
	require.Equal(t, "whole", string(small))
	require.Contains(t, z.Comment, fmt.Sprintf("without %d parts", 152-len(z.File)))
}

func TestRedaction(t *testing.T) {
	a := New(true)
	parts := [][3]string{
		{"a.log", `time=2026-01-02T03:04:05.6Z level=INFO msg="Endpoint ready" pod=bank/vault to=10.1.2.3:80 took=1.5ms`,
			`time=2026-01-02T03:04:05.6Z level=INFO msg="Endpoint ready" pod=x1/x2 to=ipv4-3:80 took=1.5ms`},
		{"cut.log", `time=1 error="bank \" state=vault`, `time=1 error="x1 \" x4=x2`},
		{"other.log", `bank: state=vault [2001:db8::1]:53 02:11:22:33:44:55 金庫`, `x1: x4=x2 [ipv6-5]:53 x6 x7`},
		{"json.log", `{"msg":"Change","what":"bank"}`, `{"msg":"Change","what":"x1"}`},
		{"a.json", `{"labels":{"state":"vault"},"n":18446744073709551615,"new":["k8s:bank=vault","10.1.2.3/32"],"state":"ready"}`,
			`{ "labels": { "x4": "x2" }, "n": 18446744073709551615, "new": [ "k8s:x1=x2", "ipv4-3/32" ], "state": "ready" }`},
		{"keys.json", `{"10.1.2.3/32":1}`, `{ "ipv4-3/32": 1 }`},
		{"damaged.json", `{"pod":"bank`, ""},
		{"a.txt", "bank", ""},
	}
	for _, p := range parts {
		a.Add(p[0], []byte(p[1]), errors.New("bank"))
	}
	z := closed(t, a)
	for i, p := range parts {
		got, err := fs.ReadFile(z, p[0])
		require.NoError(t, err)
		require.Equal(t, p[2], strings.Join(strings.Fields(string(got)), " "))
		require.NotContains(t, z.File[i].Comment, "bank")
	}
}
