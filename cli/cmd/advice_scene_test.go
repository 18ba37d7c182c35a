package cmd

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// adviceScene is a user's working directory, which has the directory "policies".
// Commands that need agents run one level below the CLI, with the flags that the real command has parsed.
type adviceScene struct {
	*testing.T
	record  string // a saved history
	objects string // of the cluster
}

func newAdviceScene(t *testing.T) *adviceScene {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("policies", 0o700))
	return &adviceScene{T: t}
}

// scenePod takes NAMESPACE/NAME, and labels as KEY=VALUE. Namespaces that begin with pr- are previews.
func scenePod(name, owner string, podLabels ...string) gen.EventPeer {
	pod := labels.Pod{Cluster: "default", Labels: map[string]string{}}
	pod.Namespace, _, _ = strings.Cut(name, "/")
	if strings.HasPrefix(name, "pr-") {
		pod.NamespaceLabels = map[string]string{"purpose": "preview"}
	}
	for _, label := range podLabels {
		key, value, _ := strings.Cut(label, "=")
		pod.Labels[key] = value
	}

	sum := crc32.ChecksumIEEE([]byte(name))
	return gen.EventPeer{IP: fmt.Sprintf("10.244.%d.%d", sum>>8&255, 2+sum%250), Pod: name, Workload: owner, Labels: labels.PodLabels(pod).Strings()}
}

func sceneApp(name string) gen.EventPeer {
	app := filepath.Base(name)
	return scenePod(name+"-1", "Deployment/"+app, "app="+app)
}

// sceneTask is a pod of a scheduler such as Airflow, which has no owner.
func sceneTask(task, suffix string) gen.EventPeer {
	return scenePod("airflow/etl-"+task+"-"+suffix, "", "component=worker", "release=airflow", "dag_id=etl", "task_id="+task)
}

// sceneDeployment returns a Deployment with its pod and its Service, which has the port 8080.
func sceneDeployment(name, container string) string {
	namespace, app, _ := strings.Cut(name, "/")
	return fmt.Sprintf(`---
{kind: Deployment, metadata: {namespace: %[1]s, name: %[2]s}, spec: {selector: {matchLabels: {app: %[2]s}}, template: {spec: {containers: [{%[3]s}]}}}}
---
{kind: Pod, spec: {containers: [{%[3]s}]}, metadata: {namespace: %[1]s, name: %[2]s-1, labels: {app: %[2]s, pod-template-hash: h},
  ownerReferences: [{kind: ReplicaSet, name: %[2]s-h, controller: true}]}}
---
{kind: Service, metadata: {namespace: %[1]s, name: %[2]s}, spec: {selector: {app: %[2]s}, ports: [{port: 8080}]}}
`, namespace, app, container)
}

// deniedAtFirstEnd returns the only event of a call that its client's policy has denied.
func deniedAtFirstEnd(from, to gen.EventPeer, port uint16) []gen.Event {
	e := verdictsOf(from, to, port)[0]
	e.Type, e.Verdict, e.Reason = gen.EventDrop, gen.VerdictDeny, "policy-default-deny"
	return []gen.Event{e}
}

func aWeekAgo(events []gen.Event) []gen.Event {
	for i := range events {
		events[i].Time = recordedAt.AddDate(0, 0, -7)
	}
	return events
}

var yesterday = recordedAt.AddDate(0, 0, -1).Format(time.RFC3339)

func (s *adviceScene) saw(events ...[]gen.Event) { s.record = savedRecord(s, recordOf(events...)) }

// weir runs a command that must succeed, and returns all that it has printed.
func (s *adviceScene) weir(args ...string) string {
	s.Helper()
	code, out, errOut := runWeir(s, args...)
	require.Equal(s, exitOK, code, out+errOut)
	return errOut + out
}

// suggest writes into the directory. With --live, it knows the objects of the cluster.
func (s *adviceScene) suggest(flags ...string) string {
	s.Helper()
	flags = append([]string{"--output-dir", "policies"}, flags...)
	if !slices.Contains(flags, "--live") {
		return s.weir(append([]string{"policy", "suggest", s.record}, flags...)...)
	}

	var out bytes.Buffer
	a := &app{out: &out, errOut: &out, args: append([]string{"policy", "suggest"}, flags...)}
	var q historyQuery
	o := suggest.Options{DNS: true}
	c := &cobra.Command{Use: "weir"}
	q.flags(c, "")
	c.Flags().String(outputDirFlag, "", "")
	c.Flags().BoolVar(&o.Layout.DefaultDeny, "default-deny", false, "")
	c.Flags().BoolVar(&o.Layout.PerNamespace, "per-namespace", false, "")
	addPlatformFlags(c, &o.Layout)
	replace := c.Flags().Bool("replace", false, "")
	groups := c.Flags().StringSlice("group-namespaces", nil, "")
	require.NoError(s, c.ParseFlags(flags))
	o.Layout.Grow = !*replace
	o.Namespace = q.Namespace

	var err error
	o.Layout.Groups, err = parseGroups(*groups)
	require.NoError(s, err)

	in, err := recording.File{Name: s.record}.ReadSince(q.Since)
	require.NoError(s, err)
	in.Cluster = s.cluster()
	dir, err := a.openOutputDirectory(c, &q, false, &o.Layout)
	require.NoError(s, err)
	require.NoError(s, a.runSuggest(in, o, settledFlag{}, dir))
	return out.String()
}

func (s *adviceScene) cluster() *inventory.Inventory {
	cluster, err := inventory.Read([]byte(s.objects))
	require.NoError(s, err)
	return cluster
}

// parsed returns the real command of some words, after it has accepted their flags and arguments.
func (s *adviceScene) parsed(words []string) *cobra.Command {
	c, rest, err := (&app{}).root().Find(words)
	require.NoError(s, err)
	require.NoError(s, c.ParseFlags(rest))
	require.NoError(s, c.ValidateArgs(c.Flags().Args()))
	return c
}

// request returns one with the record, the cluster and the policies of the directory.
func (s *adviceScene) request(workload string) denials.Request {
	request := denials.Request{For: workload, Cluster: s.cluster(), Complete: true}
	files := recording.PolicyFiles{Paths: []string{"policies"}}
	require.NoError(s, recording.File{Name: s.record}.FillRequest(&request, files))
	return request
}

// keep saves the policies of a plan in the directory.
func (s *adviceScene) keep(plan denials.Plan) {
	policies, err := plan.Policies()
	require.NoError(s, err)
	for _, p := range policies {
		write(s.T, filepath.Join("policies", p.Object.Namespace, p.Object.Name+".yaml"), p.Text)
	}
}

func (s *adviceScene) discard() { require.NoError(s, os.RemoveAll("policies")) }

// policies returns those of the directory.
func (s *adviceScene) policies() (all []k8s.Object) {
	files, err := filepath.Glob("policies/*/*.yaml")
	require.NoError(s, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(s, err)
		objects, err := k8s.Decode(text, file)
		require.NoError(s, err)
		all = append(all, objects...)
	}
	return all
}

// allows reports whether the directory lets a call pass at both ends.
func (s *adviceScene) allows(from, to gen.EventPeer, port uint16) bool {
	calls := traffic.Join(recordOf(verdictsOf(from, to, port)).Rows())
	require.NotEmpty(s, calls)
	denied, err := staged.Unallowed(calls, s.policies(), nil)
	require.NoError(s, err)
	return len(denied) == 0
}

// check returns the result of weir check enforcement -f policies.
func (s *adviceScene) check(flags ...string) staged.Result {
	var q enforcementFlags
	c := &cobra.Command{}
	q.flags(c, "")
	require.NoError(s, c.ParseFlags(flags))

	in, err := recording.File{Name: s.record}.ReadSince(q.Since)
	require.NoError(s, err)
	check := staged.Check{Record: in.Record, Namespace: q.Namespace, InForce: simulate.Sketch{Cluster: "default"}, Staged: s.request("").Policies}
	result, err := check.Run()
	require.NoError(s, err)
	return result
}

// advised returns the words that the group of a pattern finds in an output. The pairs fill its placeholders.
func (s *adviceScene) advised(output, pattern string, pairs ...string) []string {
	s.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(output)
	require.NotNil(s, found, "%s is not in:\n%s", pattern, output)
	return strings.Fields(strings.NewReplacer(pairs...).Replace(strings.TrimPrefix(found[1], "weir ")))
}
