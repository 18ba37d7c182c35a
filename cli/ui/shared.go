package ui

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"io/fs"
	"net/http"
	"strings"
)

// startScript starts the page once its address ends with a slash, because all its links are relative.
// Only the browser can tell: a proxy that strips its prefix sends the same request for /weir and /weir/.
const startScript = `
document.documentElement.dataset.shared = "true";
const address = new URL(location.href);
if (address.pathname.endsWith("/")) {
  addEventListener("DOMContentLoaded", () => document.head.append(document.querySelector("template").content));
} else {
  address.pathname += "/";
  location.replace(address);
}
`

// SharedHandler serves the page to many people behind a reverse proxy, under any path. It ignores Secret and Diff, and
// refuses nobody, so the caller must.
func (p *Page) SharedHandler() http.Handler {
	static, _ := fs.Sub(files, "page") // the name is valid
	index := sharedIndex(static)
	digest := sha256.Sum256([]byte(startScript))
	policy := contentPolicy + "; script-src 'self' 'sha256-" + base64.StdEncoding.EncodeToString(digest[:]) + "'"

	routes := p.routes()
	polls := newPolls(p.followFlows)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setHeaders(w.Header(), policy)
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "This page is read-only.", http.StatusMethodNotAllowed)
			return
		}

		path := withoutPrefix(static, r.URL.Path)
		if strings.HasPrefix(path, "api/") && strings.HasPrefix(r.Header.Get("Accept"), "text/html") {
			path = "" // a prefix such as /api/weir; the page's own questions do not ask for HTML
		}

		switch path {
		case "":
			reply(w, "text/html; charset=utf-8", index, nil)
		case "api/stream":
			polls.ServeHTTP(w, r)
		default:
			r = r.Clone(r.Context())
			r.URL.Path = "/" + path
			r.URL.RawPath = ""
			routes.ServeHTTP(w, r)
		}
	})
}

// sharedIndex returns index.html with its head in a template, so that nothing loads before startScript has run.
func sharedIndex(static fs.FS) []byte {
	index, _ := fs.ReadFile(static, "index.html") // it is embedded
	index = bytes.Replace(index, []byte("<head>"), []byte("<head><template>"), 1)
	return bytes.Replace(index, []byte("</head>"), []byte("</template><script>"+startScript+"</script></head>"), 1)
}

// withoutPrefix returns the end of a path that names a file or a question of the page. For any other path it returns "",
// which is the page itself. So the server needs to know neither the proxy's prefix nor whether the proxy strips it.
func withoutPrefix(static fs.FS, path string) string {
	const deepest = 2 // segments, as in lib/preact.js and api/map
	segments := strings.Split(path, "/")
	segments = segments[max(0, len(segments)-deepest):]

	for i := range segments {
		name := strings.Join(segments[i:], "/")
		if info, err := fs.Stat(static, name); err == nil && !info.IsDir() && name != "index.html" {
			return name
		}
	}
	if len(segments) == deepest && segments[0] == "api" && segments[1] != "" && segments[1] != "index.html" {
		return "api/" + segments[1]
	}
	return ""
}
