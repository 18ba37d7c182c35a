package hubble

import (
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/testutils"
)

// loginProxy is the proxy that shared.test.js expects. It sends nothing before the whole answer is there.
// test/kube has nginx in its place.
func loginProxy(page http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, err := r.Cookie("login"); err != nil {
			http.Redirect(w, r, "http://login.example.com/", http.StatusFound)
			return
		}
		if rest, ok := strings.CutPrefix(r.URL.Path, "/stripped"); ok {
			r.URL.Path = "/" + strings.TrimPrefix(rest, "/")
		} else if !strings.HasPrefix(r.URL.Path, "/tools/kept") {
			http.NotFound(w, r)
			return
		}

		answer := httptest.NewRecorder()
		page.ServeHTTP(answer, r)
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w) // the browser may have left
	}
}

func TestTheSharedPageInChromiumBehindAProxy(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.File("../../cli/ui/node_modules/playwright-core"))
	ns := lab.Netns(env.Path())

	socket := filepath.Join(t.TempDir(), "flood.sock")
	flows, err := net.Listen("unix", socket)
	require.NoError(t, err)
	go func() {
		_ = transport.Serve(t.Context(), flows, "", transport.Handler(flood{}), slog.New(slog.DiscardHandler)) // the page shows a failure
	}()
	source := transport.NewClient(transport.Target{Address: "unix://" + socket})
	defer source.Close()

	page := &ui.Page{Source: source, Filters: func(string) (*flowv1.Filters, error) { return &flowv1.Filters{}, nil }}
	proxy := &httptest.Server{Config: &http.Server{Handler: loginProxy(page.SharedHandler())}}
	require.NoError(t, ns.Do(func() (err error) {
		proxy.Listener, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}))
	proxy.Start()
	defer proxy.Close()

	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	t.Log(run(t, ns, "node", "../../cli/ui/shared.test.js", path, proxy.Listener.Addr().String()))
}
