package ui

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/transport"
)

func serve(h http.Handler, method, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, "http://localhost"+path, nil))
	return w
}

func TestTheSharedPageWorksUnderAnyPrefixWithoutARedirect(t *testing.T) {
	h := (&Page{}).SharedHandler()
	for _, prefix := range []string{"", "/", "/weir", "/tools/weir", "/api", "/lib", "/v1.2", "/a%2Fb"} {
		for path, want := range map[string]string{
			"/":              "<template>",
			"/index.html":    "<template>",
			"/app.js":        "The frame of the page",
			"/lib/preact.js": "export",
			"/api/table":     "null",
			"":               "<template>",
		} {
			w := serve(h, "GET", prefix+path)
			assert.Equal(t, http.StatusOK, w.Code, prefix+path)
			assert.Contains(t, w.Body.String(), want, prefix+path)
			assert.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'self'")
		}
	}
}

func TestABrowserGetsThePageUnderAPrefixThatLooksLikeAQuestion(t *testing.T) {
	r := httptest.NewRequest("GET", "http://localhost/api/weir", nil)
	r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	w := httptest.NewRecorder()
	(&Page{}).SharedHandler().ServeHTTP(w, r)
	assert.Contains(t, w.Body.String(), "<template>")
}

func TestTheSharedPageTakesNoDraft(t *testing.T) {
	assert.Equal(t, http.StatusMethodNotAllowed, serve((&Page{}).SharedHandler(), "POST", "/weir/api/diff").Code)
}

func TestAMissingRelayIsMarkedAsNoAnswer(t *testing.T) {
	page := &Page{Source: transport.NewClient(transport.Target{Address: "unix://" + t.TempDir() + "/none"})}
	w := serve(page.SharedHandler(), "GET", "/api/status")
	assert.Equal(t, http.StatusBadGateway, w.Code)
	assert.NotEmpty(t, w.Header().Get("Weir-No-Answer"))
}

func FuzzWithoutPrefixReturnsOnlyAFileOrAQuestion(f *testing.F) {
	static, err := fs.Sub(files, "page")
	require.NoError(f, err)
	for _, path := range []string{"", "/", "/x/../app.js", "/lib/..", "//api/map", "/weir/lib/htm.js"} {
		f.Add(path)
	}

	f.Fuzz(func(t *testing.T, path string) {
		name := withoutPrefix(static, path)
		require.True(t, strings.HasSuffix(path, name))
		if name != "" && !strings.HasPrefix(name, "api/") {
			_, err := fs.ReadFile(static, name)
			require.NoError(t, err)
		}
	})
}

// numberedLines follows a source that has so many lines, and then is quiet.
func numberedLines(count int) followFunc {
	return func(r *http.Request, subscribed func(), lines io.Writer) error {
		subscribed()
		for i := range count {
			if _, err := fmt.Fprintln(lines, i); err != nil {
				return err
			}
		}
		<-r.Context().Done()
		return nil
	}
}

func pollAfter(p *polls, last *httptest.ResponseRecorder) *httptest.ResponseRecorder {
	return serve(p, "GET", "/?next="+last.Header().Get(nextHeader))
}

// awaitExpiry lets the time of the test's bubble pass until no feed is left.
func awaitExpiry(t *testing.T, p *polls) {
	time.Sleep(feedExpiry + time.Second)
	assert.Empty(t, p.slots)
	assert.Empty(t, p.waiting)
}

func TestPollsDeliverEachLineOnceAndGoOnWhileTheSourceIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 3*feedBacklog + 1
		p := newPolls(numberedLines(count))
		defer awaitExpiry(t, p)

		var got, want strings.Builder
		for i := range count {
			fmt.Fprintln(&want, i)
		}
		w := serve(p, "GET", "/")
		for range 20 {
			w = pollAfter(p, w)
			require.NotEmpty(t, w.Header().Get(nextHeader))
			got.Write(w.Body.Bytes())
		}
		assert.Equal(t, want.String(), got.String())
	})
}

func TestARepeatedOrLatePollIsToldOfTheGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPolls(numberedLines(1))
		first := serve(p, "GET", "/")
		second := pollAfter(p, first)
		assert.Equal(t, "0\n", second.Body.String())
		assert.Equal(t, http.StatusGone, pollAfter(p, first).Code)

		awaitExpiry(t, p)
		assert.Equal(t, http.StatusGone, pollAfter(p, second).Code)
	})
}

func TestAbandonedTablesMakeRoomForNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPolls(numberedLines(2 * feedBacklog))
		for range maxFeeds {
			require.Equal(t, http.StatusOK, serve(p, "GET", "/").Code)
		}
		assert.Equal(t, http.StatusTooManyRequests, serve(p, "GET", "/").Code)

		awaitExpiry(t, p)
		assert.Equal(t, http.StatusOK, serve(p, "GET", "/").Code)
		awaitExpiry(t, p)
	})
}

func TestPollsReportARefusalAndTheEndOfTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := make(chan struct{})
		p := newPolls(func(r *http.Request, subscribed func(), lines io.Writer) error {
			if r.FormValue("q") != "" {
				return errors.New("unknown flag")
			}
			subscribed()
			<-end
			_, err := fmt.Fprintln(lines, "last")
			return err
		})
		defer awaitExpiry(t, p)
		assert.Equal(t, "unknown flag\n", serve(p, "GET", "/?q=--x").Body.String())

		w := serve(p, "GET", "/")
		close(end)
		w = pollAfter(p, w)
		assert.Equal(t, "last\n", w.Body.String())
		assert.Empty(t, w.Header().Get(nextHeader))
	})
}

func TestViewersOfDifferentTimesKeepTheirRecords(t *testing.T) {
	cache := &historyCache{} // it has no source to ask
	expires := time.Now().Add(time.Hour)
	cache.keep(&snapshot{span: "1h", expires: expires})
	cache.keep(&snapshot{span: "24h", expires: expires})

	for _, span := range []string{"1h", "24h"} {
		s, err := cache.get(t.Context(), span)
		require.NoError(t, err)
		assert.Equal(t, span, s.span)
	}
}
