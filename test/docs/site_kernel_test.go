package docs

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
)

// The namespace has only loopback, so the site must work without the internet.
func TestTheSiteInChromium(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.Tool("mkdocs"), testutils.File(top+"/cli/ui/node_modules/playwright-core"))
	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), top+"/install/site.sh").CombinedOutput()
	require.NoError(t, err, "%s", out)
	requireNamedFiles(t)

	err = lab.Netns(env.Path()).Do(func() (err error) {
		server := httptest.NewServer(http.FileServer(http.Dir(top + "/build/site")))
		defer server.Close()
		out, err = exec.CommandContext(t.Context(), "node", "site.test.js", path, server.URL+"/").CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s", out)
}

// requireNamedFiles checks that the built site shows the name under which a reader must save each example.
func requireNamedFiles(t *testing.T) {
	for _, p := range readPages(t, "docs/*.md") {
		for _, b := range p.blocks {
			if b.isFile() {
				built := readPage(t, "build/site/"+strings.TrimSuffix(filepath.Base(p.name), ".md")+"/index.html")
				require.Contains(t, found(`class="filename">([^<]*)<`, built.text), b.use, "%s:%d", p.name, b.line)
			}
		}
	}
}
