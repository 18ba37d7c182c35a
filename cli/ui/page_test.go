package ui

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNothingIsServedWithoutTheSecret(t *testing.T) {
	h := (&Page{Secret: "secret"}).Handler()
	for path, want := range map[string]int{"/secret/": 200, "/secret/app.js": 200, "/": 403, "/api/status": 403, "//api/stream": 403, "/secrets/": 403, "/x/../secret/": 403} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		require.Equal(t, want, w.Code, path)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'self'")
	}
}

func TestThePageIsSmall(t *testing.T) {
	var packed bytes.Buffer
	require.NoError(t, fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := files.ReadFile(path)
		w := gzip.NewWriter(&packed)
		w.Write(text)
		return errors.Join(err, w.Close())
	}))
	t.Logf("%d bytes gzipped", packed.Len())
	require.Less(t, packed.Len(), 300_000)
}
