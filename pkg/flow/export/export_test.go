package export

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/health"
)

// rig is a running exporter in a bubble of synctest.
type rig struct {
	*Exporter
	t    *testing.T
	dir  string
	stop func()
}

func start(t *testing.T, exports string) *rig {
	dir := t.TempDir()
	r := &rig{Exporter: &Exporter{Settings: dir + "/settings", Flows: ring.New(&flow.Origin{}, 4096), Warnings: health.New()}, t: t, dir: dir}
	r.set(exports)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { r.Run(ctx) })
	r.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(r.stop)
	return r
}

func (r *rig) set(exports string) {
	synctest.Wait()
	require.NoError(r.t, os.WriteFile(r.Settings, []byte("exports: "+strings.ReplaceAll(exports, "DIR", r.dir)), 0o600))
	r.settle()
}

func (r *rig) settle() { time.Sleep(reread); synctest.Wait() }

// put adds flows of about 2 kB, with their Seq as their length.
func (r *rig) put(n int) *rig {
	p := flow.Peer{Port: 80, End: &flow.End{Pod: strings.Repeat("p", 1000)}}
	for range n {
		r.Flows.Put(flow.Flow{Time: time.Now(), Type: flow.Drop, Source: p, Destination: p, Length: uint32(r.Flows.Status().Seen + 1)})
	}
	return r
}

// unpacked returns the text of an exported file.
func unpacked(t *testing.T, name string) string {
	f, err := os.Open(name)
	require.NoError(t, err)
	defer f.Close()
	in := io.Reader(f)
	if strings.HasSuffix(name, ".gz") {
		in, err = gzip.NewReader(f)
		require.NoError(t, err)
	}
	text, err := io.ReadAll(in)
	require.NoError(t, err)
	require.LessOrEqual(t, len(text), 1<<20)
	return string(text)
}

// read checks that the files of an export have only whole lines and no gap without a notice. It
// returns the first and the last flow, and the number of files.
func read(t *testing.T, path string) (first, last uint32, files int) {
	names, _ := filepath.Glob(path + ".2*")
	for _, name := range append(names, path) {
		for line := range strings.Lines(unpacked(t, name)) {
			var e gen.Event
			require.NoError(t, json.Unmarshal([]byte(line), &e))
			if first == 0 {
				first, last = e.Length, e.Length
			} else if last += uint32(max(1, e.Lost)); e.Lost == 0 {
				require.Equal(t, last, e.Length)
			}
		}
	}
	return first, last, len(names) + 1
}

func (r *rig) requireFlows(name string, first, last uint32, files int) {
	r.t.Helper()
	a, b, n := read(r.t, filepath.Join(r.dir, name))
	require.Equal(r.t, []any{first, last, files}, []any{a, b, n})
}

func TestFilesRotateBySizeAgeAndCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "[{path: DIR/size, maxSizeMB: 1, compress: true}, {path: DIR/new/age, maxAge: 1m, maxFiles: 2, mask: [length]}]")
		for range 4 {
			r.put(300)
			time.Sleep(2 * time.Minute)
		}
		r.requireFlows("size", 1, 1200, 3)
		r.requireFlows("new/age", 301, 1200, 3)
		packed, _ := filepath.Glob(r.dir + "/size.*.gz")
		require.Len(t, packed, 2)
	})
}

func TestSettingsChangeWithoutAGapAndWrongOnesChangeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, `[{path: DIR/a}, {path: DIR/none, deny: [{port: [80]}]}, {path: DIR/ended, end: "2000-01-01T00:00:03Z"}]`)
		for wrong, want := range map[string]string{
			"": "is missing", "[{path: a}]": "exports[0]: path", "[{path: /a}, {path: /a}]": "exports[1]: path", "[{pth: /a}]": `"pth"`,
			"[{path: /a, allow: [{colour: [red]}]}]": "colour", "[{path: /a, mask: [x]}]": "mask", "[{path: /a, maxAge: 1d}]": "maxAge",
		} {
			r.put(1).set(wrong)
			require.Contains(t, r.Warnings.List()[0].Text, want)
		}
		r.put(1).set("[{path: DIR/a, maxFiles: 9}, {path: DIR/b, mask: [length, source.port, rule]}]")
		require.Empty(t, r.Warnings.List())
		r.put(1).stop()
		r.requireFlows("a", 1, 9, 1)
		r.requireFlows("ended", 1, 1, 1)
		require.NoFileExists(t, r.dir+"/none")
		text, _ := os.ReadFile(r.dir + "/b")
		require.Regexp(t, `^{"length":9,"source":{"port":80},"time":"[^"]+","type":"drop"}\n$`, string(text))
	})
}

func TestAWriterThatIsKilledAtAnyByteLeavesNoBrokenLine(t *testing.T) {
	const lines = `{"length":1,"source":{}}` + "\n" + `{"length":2}` + "\n"
	f := &file{path: t.TempDir() + "/flows", maxSize: 1 << 20}
	for cut := range len(lines) + 1 {
		require.NoError(t, os.WriteFile(f.path, []byte(lines[:cut]), 0o600))
		require.NoError(t, f.write([]byte("{}\n")))
		text, _ := os.ReadFile(f.path)
		require.Equal(t, lines[:strings.LastIndex(lines[:cut], "\n")+1]+"{}\n", string(text))
	}
	require.NoError(t, os.WriteFile(f.path, []byte("root:x:0:0\n"), 0o600))
	require.ErrorContains(t, f.write([]byte("{}\n")), "not a file of JSON lines")
}
