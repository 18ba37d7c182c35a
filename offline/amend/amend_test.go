package amend

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

const (
	defaultDeny = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
`
	policyOfDB = `# Owned by the data team.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
  - from: [{podSelector: {matchLabels: {app: web}}}]   # since 2019
`
	ruleOfDB = `  # shop/wishlist, added after a denial
  - from:
      - podSelector:
          matchLabels:
            app: wishlist
    ports:
      - port: 5432
        protocol: TCP
`
)

func pod(namespace, name string) gen.EventPeer {
	sum := crc32.ChecksumIEEE([]byte(name))
	return gen.EventPeer{
		IP:       fmt.Sprintf("10.1.%d.%d", byte(sum>>8), byte(sum)),
		Pod:      namespace + "/" + name + "-1",
		Workload: "Deployment/" + name,
		Labels: []string{"k8s:app=" + name, "k8s:io.kubernetes.pod.namespace=" + namespace, "k8s:io.cilium.k8s.policy.cluster=default",
			"k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name=" + namespace},
	}
}

var (
	wishlist = pod("shop", "wishlist")
	intruder = pod("shop", "intruder")
	db       = pod("shop", "db")
	dns      = pod("kube-system", "dns")
	pay      = gen.EventPeer{IP: "192.0.2.9", Labels: []string{"reserved:world-ipv4"}, Names: []string{"pay.example.com"}}
)

// site is a folder whose policies are in force, with the record of the calls under them.
type site struct {
	t        *testing.T
	dir      string
	into     string // a file in dir, or empty
	rendered string // policies that no plain file has
	record   *history.Record
}

func newSite(t *testing.T, files map[string]string) *site {
	s := &site{t: t, dir: t.TempDir(), record: &history.Record{Until: time.Now()}}
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(s.dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	return s
}

func (s *site) files() map[string]string {
	texts := map[string]string{}
	require.NoError(s.t, fs.WalkDir(os.DirFS(s.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(s.dir, name))
		texts[name] = string(text)
		return err
	}))
	return texts
}

func (s *site) policies() simulate.Sketch {
	sketch := simulate.Sketch{Cluster: "default"}
	texts := s.files()
	texts["rendered"] = s.rendered
	for name, text := range texts {
		if strings.Contains(text, "{{") || !strings.Contains(text, "NetworkPolicy") {
			continue
		}
		objects, err := k8s.Decode([]byte(text), name)
		require.NoError(s.t, err)
		policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: sketch.Cluster})
		require.NoError(s.t, err)
		sketch.Policies = append(sketch.Policies, policies...)
	}
	return sketch
}

// call records a connection at the end that has the last word, and returns its verdict.
func (s *site) call(from, to gen.EventPeer, port uint16, protocol string) (verdict replay.Verdict, passed bool) {
	to.Port = port
	row, _ := history.RowOf(&gen.Event{Time: s.record.Until, Verdict: gen.VerdictAllow, Proto: protocol, Source: from, Destination: to}, nil)
	_, err := replay.Judge(traffic.Join([]*history.Row{&row}), s.policies(), func(_ *traffic.Connection, v replay.Verdict) { verdict = v })
	require.NoError(s.t, err)
	require.NoError(s.t, verdict.Unjudged)

	passed = verdict.Verdict == types.Allow && (!verdict.NeedsName || staged.MayLookUp(verdict, to.Names))
	if !passed {
		row.Outcome = history.Denied
		row.Ingress = verdict.Egress.Verdict == types.Allow && verdict.Ingress != nil
	}
	s.record.Add(row)
	return verdict, passed
}

func (s *site) passes(from, to gen.EventPeer, port uint16, protocol string) bool {
	_, passed := s.call(from, to, port, protocol)
	return passed
}

// readPlain stands in for the renderer. The tests of the commands use the real one, with kustomizations and charts.
func readPlain(path string) (Deployment, error) {
	snap, problems, err := folder.Load([]string{path}, folder.Options{Offline: true, MayBeEmpty: true})
	if err != nil {
		return Deployment{}, err
	}
	return Deployment{Policies: snap.Objects, Problems: source.Errors(problems)}, nil
}

func (s *site) amend(inForce simulate.Sketch) ([]Change, error) {
	plan, err := denials.Request{Record: s.record, Policies: inForce, Complete: true, For: "shop/wishlist"}.Plan()
	require.NoError(s.t, err)
	folder, err := Open(filepath.Join(s.dir, s.into), readPlain)
	require.NoError(s.t, err)

	if err := folder.Add(plan.Additions, inForce); err != nil {
		return nil, err
	}
	return folder.Save(nil)
}

func (s *site) mustAmend() []Change {
	changes, err := s.amend(s.policies())
	require.NoError(s.t, err)
	return changes
}

func TestANewApplicationWorksAfterARoundForEachHiddenCall(t *testing.T) {
	s := newSite(t, map[string]string{"deny.yaml": defaultDeny, "db.yaml": policyOfDB})
	works := func() bool {
		require.False(t, s.passes(intruder, db, 5432, "TCP"))
		require.False(t, s.passes(intruder, pay, 443, "TCP"))
		return s.passes(wishlist, dns, 53, "UDP") && s.passes(wishlist, db, 5432, "TCP") &&
			s.passes(wishlist, pod("shop", "cache"), 6379, "TCP") && s.passes(wishlist, pay, 443, "TCP")
	}

	rounds := 0
	for ; !works(); rounds++ {
		require.NotEmpty(t, s.mustAmend())
		require.Empty(t, s.mustAmend())
	}
	require.Equal(t, 4, rounds)

	for _, protocol := range []string{"UDP", "TCP"} {
		verdict, passed := s.call(wishlist, dns, 53, protocol)
		require.True(t, passed)
		require.NotNil(t, verdict.Egress.Proxy, "toFQDNs needs the answers")
	}

	files := s.files()
	require.Len(t, files, 4)
	require.Equal(t, defaultDeny, files["deny.yaml"])
	require.Equal(t, policyOfDB+ruleOfDB, files["db.yaml"])
	require.Contains(t, files["shop/cache.yaml"], "name: suggested-cache")
	require.Equal(t, 2, strings.Count(files["shop/wishlist.yaml"], "\nkind: "), files["shop/wishlist.yaml"])
}

func TestAFileKeepsItsForm(t *testing.T) {
	for name, change := range map[string]func(string) string{
		"CRLF":             func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") },
		"byte order mark":  func(text string) string { return "\ufeff" + text },
		"no final newline": func(text string) string { return strings.TrimSuffix(text, "\n") },
		"more documents": func(text string) string {
			return "---\n# none\n---\n" + text + "\n---\n" + strings.Replace(defaultDeny, "default-deny", "again", 1)
		},
	} {
		s := newSite(t, map[string]string{"deny.yaml": defaultDeny, "db.yaml": change(policyOfDB)})
		s.call(wishlist, db, 5432, "TCP")
		s.mustAmend()
		require.Equal(t, change(policyOfDB+ruleOfDB), s.files()["db.yaml"], name)
	}
}

func TestWhatCannotBeEditedGetsANewPolicy(t *testing.T) {
	template := strings.Replace(policyOfDB, "namespace: shop", `namespace: "{{ .Release.Namespace }}"`, 1)
	for name, c := range map[string]struct{ text, rendered, newIn string }{
		"template": {template, policyOfDB, "shop/db-2.yaml"},
		"anchor":   {strings.Replace(policyOfDB, "ingress:", "ingress: &rules", 1), "", "shop/db.yaml"},
		"shared":   {strings.Replace(policyOfDB, "{matchLabels: {app: db}}", "{matchExpressions: [{key: app, operator: In, values: [db, x]}]}", 1), "", "shop/db.yaml"},
	} {
		s := newSite(t, map[string]string{"shop/db.yaml": c.text})
		s.rendered = c.rendered
		s.call(wishlist, db, 5432, "TCP")
		s.mustAmend()

		require.True(t, s.passes(wishlist, db, 5432, "TCP"), name)
		require.True(t, strings.HasPrefix(s.files()["shop/db.yaml"], c.text), name)
		require.Contains(t, s.files()[c.newIn], "name: suggested-db", name)
	}
}

func TestAFailureChangesNoFile(t *testing.T) {
	for want, obstacle := range map[string]func(dir string) error{
		"read-only":       func(dir string) error { return os.Chmod(filepath.Join(dir, "db.yaml"), 0o400) },
		"not a directory": func(dir string) error { return os.WriteFile(filepath.Join(dir, "shop"), nil, 0o600) },
		"one environment": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "copy.yaml"), []byte(policyOfDB), 0o600)
		},
	} {
		s := newSite(t, map[string]string{"deny.yaml": defaultDeny, "db.yaml": policyOfDB})
		s.call(wishlist, db, 5432, "TCP")
		inForce := s.policies()
		require.NoError(t, obstacle(s.dir))
		before := s.files()

		_, err := s.amend(inForce)
		require.ErrorContains(t, err, want)
		require.Equal(t, before, s.files())
	}
}

func TestASingleFileTakesTheNewPoliciesToo(t *testing.T) {
	const before = defaultDeny + "---\n" + policyOfDB
	s := newSite(t, map[string]string{"policies.yaml": before})
	s.into = "policies.yaml"
	s.call(wishlist, db, 5432, "TCP")
	s.mustAmend()

	require.True(t, s.passes(wishlist, db, 5432, "TCP"))
	require.Len(t, s.files(), 1)
	require.True(t, strings.HasPrefix(s.files()[s.into], before+ruleOfDB+"---\n"))
}

func TestANamespaceCannotLeadOutOfTheDirectory(t *testing.T) {
	folder, err := Open(t.TempDir(), readPlain)
	require.NoError(t, err)

	err = folder.addPolicy(newPolicy{Resource: types.Resource{Namespace: ".."}, workload: "web", text: defaultDeny}, nil)
	require.ErrorContains(t, err, "cannot be the name of a file")
}

func FuzzSplitLosesNothing(f *testing.F) {
	f.Add([]byte("a: 1\n--- # next\r\nb: |\n  ---\n---"))
	f.Fuzz(func(t *testing.T, text []byte) {
		require.Equal(t, string(text), string(bytes.Join(split(text), nil)))
	})
}
