package twin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/ui"
	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/fakekubelet"
)

var labs = flag.Uint64("labs", 1, "the number of seeds for the workloads and connections whose explanations are tested")

const (
	connectionsPerLab = 30
	mendedPerRound    = 3 // denied connections of each cluster whose remedies are applied
)

func TestExplanationsAgreeWithPacketsOnTwoNodes(t *testing.T) {
	testExplanations(t, weirModes[1], weirModes[3], mode{"chained", iptables, []string{chained}})
}

func TestExplanationsAgreeWithPacketsOnOneNode(t *testing.T) {
	allNodes, allPods, allHosts := nodes, pods, hosts
	t.Cleanup(func() { nodes, pods, hosts = allNodes, allPods, allHosts })
	nodes, pods = nodes[:1], pods[:2]
	hosts = slices.Concat(nodes, pods, []host{outside, narrow})
	testExplanations(t, weirModes[0])
}

func testExplanations(t *testing.T, modes ...mode) {
	for seed := *firstSeed; seed < *firstSeed+*labs; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			l := &whyLab{twin: startAPI(t), random: rand.New(rand.NewPCG(seed, 0)), labels: map[string]map[string]string{}}
			l.start(modes)
			l.play()
			l.allowOnlyFrontends()
			t.Log(l.counts)
			assert.Less(t, 5*l.counts["why: unknown"], l.counts["why: allow"]+l.counts["why: deny"])
		})
	}
}

// whyLab has random workloads and connections, on a cluster of each mode.
type whyLab struct {
	*twin
	random      *rand.Rand
	labels      map[string]map[string]string // by pod; app is the name of its workload
	connections []*scenario
	sites       []*site
	applied     []string // the API paths of the policies in force
	generation  int
	kubelet     fakekubelet.Kubelet
}

// site is a cluster with the agent and the page of each node.
type site struct {
	*cluster
	clients  []*rest.Client
	pages    []string
	recorded map[*scenario][]gen.Event // the flows without any policy
	sources  map[*scenario]string      // the client's own address, of which a node has several
}

func (l *whyLab) start(modes []mode) {
	box.CreateCRDs(l.t, l.api, "ciliumnetworkpolicies")
	l.startKubelet()
	for _, p := range pods {
		app := oneOf(l.random, "web", "db", p.name+"-own")
		l.labels[p.name] = map[string]string{"app": app, "tier": fmt.Sprint("t", len(app)%2)}
		l.request(http.MethodPatch, apiPods+"/"+p.name, `metadata: {labels: {app: %s, tier: %s},
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: %[1]s, uid: %[1]s, controller: true}]}`, app, l.labels[p.name]["tier"])
	}
	for len(l.connections) < connectionsPerLab {
		l.drawConnection()
	}
	for _, kind := range []way{hostPort, nodePort1} { // for allowOnlyFrontends
		c := &scenario{client: pods[1], backends: pods[:1], ways: []way{kind}, transport: tcp, local: true}
		l.createServices(c)
		l.connections = append(l.connections, c)
	}
	for _, m := range modes {
		l.addSite(m)
	}
	for _, s := range l.sites {
		for _, c := range l.connections {
			await(l.t, s.describe(c), func() error { return s.connect(l.t.Context(), c, time.Second) })
		}
		s.record(l.connections)
	}
}

// startKubelet gives each node a pod of Weir, through which --live reaches an agent.
func (l *whyLab) startKubelet() {
	const path = "/api/v1/namespaces/kube-system/pods"
	l.kubelet.Weir = box.Binary(l.t, "weir")
	l.kubelet.Serve(l.t, l.apiNetns)
	for _, n := range nodes {
		box.Sh(l.t, l.apiNetns, "ip address add %s/32 dev lo", n.addrs[0])
		l.request(http.MethodPost, path, `{metadata: {name: %s, labels: {app.kubernetes.io/name: weir}},
  spec: {nodeName: %[1]s, hostNetwork: true, containers: [{name: agent, image: weir}]}}`, n)
		l.request(http.MethodPatch, path+"/"+n.name+"/status", `status: {phase: Running, conditions: [{type: Ready, status: "True"}]}`)
	}
}

func (l *whyLab) addSite(m mode) *site {
	s := &site{cluster: l.addCluster(&cluster{mode: m, bin: filepath.Dir(box.Binary(l.t, "weir-agent")), removed: m.audits()}), recorded: map[*scenario][]gen.Event{}, sources: map[*scenario]string{}}
	if s.removed { // so it starts without a policy
		s.removed = false
		s.startAgents()
	}
	for _, n := range nodes {
		agent := rest.New(s.socket(n), "twin")
		l.t.Cleanup(agent.Close)
		s.clients, s.pages = append(s.clients, agent), append(s.pages, s.startPage(n))
	}
	if s.hasKubeProxy() {
		l.wakeKubeProxies(s)
	}
	l.sites = append(l.sites, s)
	return s
}

// wakeKubeProxies adds a Service without backends in each family. Unlike in a real cluster, no other Service changes
// after kube-proxy's start. Its first sync runs while the node is being set up, and is the only one that it does not repeat
// after a failure, so the node ports would stay closed for an hour.
func (l *whyLab) wakeKubeProxies(s *site) {
	s.awaitKubeProxies()
	for family := range 2 {
		l.createServices(&scenario{family: family, backends: pods[:1], ways: []way{clusterIP}, transport: tcp, event: firstUp})
	}
}

func (l *whyLab) drawConnection() {
	r := l.random
	backend, client := oneOf(r, pods...), oneOf(r, oneOf(r, pods...), oneOf(r, pods...), outside, oneOf(r, outside, oneOf(r, nodes...)))
	kind := oneOf(r, direct, clusterIP, hostPort, loadBalancer, nodePort1, []way{nodePort1, nodePort2}[len(nodes)-1])
	if kind == direct && client.isPod() && r.IntN(3) == 0 {
		backend = oneOf(r, outside, oneOf(r, nodes...))
	}
	if kind == direct && client == backend || kind == clusterIP && client == outside {
		return
	}
	c := &scenario{family: r.IntN(2), client: client, backends: []host{backend}, ways: []way{kind}, transport: tcp}
	c.local = r.IntN(2) == 0 && (kind == nodePort2) == (backend.node == 2)
	l.createServices(c)
	l.connections = append(l.connections, c)
}

func (l *whyLab) play() {
	var podLabels []string
	for _, p := range pods {
		podLabels = append(podLabels, "app="+l.labels[p.name]["app"], "tier="+l.labels[p.name]["tier"])
	}
	drafts, listed := make([][]testPolicy, *rounds), map[*site][]checked{}
	for i := range drafts {
		drafts[i] = drawPolicies(l.random, podLabels)
		for _, s := range l.sites {
			listed[s] = append(listed[s], l.checkEnforcement(s, objectsOf(drafts[i])))
		}
	}
	for _, s := range l.sites {
		if s.audits() {
			s.roll(func() {}, "--chained-mode=enforce")
		}
	}
	for i, policies := range drafts {
		l.t.Logf("policies: %+v\nlabels: %v", policies, l.labels)
		for _, s := range l.sites {
			l.apply(objectsOf(policies))
			drops := l.compareVerdicts(s)
			for _, d := range listed[s][i].lines {
				l.counts["listed as "+d.Effect]++
			}
			s.compareList(listed[s][i], drops)
			denied := slices.DeleteFunc(slices.Clone(l.connections), func(c *scenario) bool { return drops[c] == nil })
			for _, k := range l.random.Perm(len(denied))[:min(len(denied), mendedPerRound)] {
				l.applyChanges(s, denied[k], policies)
				l.applyPageRemedy(s, denied[k], policies)
			}
		}
	}
}

// allowOnlyFrontends lets a pod reach its node, but not the neighbour behind the node's ports. That is enough only for a node port.
func (l *whyLab) allowOnlyFrontends() {
	l.connections = l.connections[connectionsPerLab:]
	subject := "app=" + l.labels[pods[1].name]["app"]
	l.apply(objectsOf([]testPolicy{{name: "p0", cilium: true, egress: true, subject: subject, allow: []testRule{{peers: []string{"host"}}}}}))
	for _, s := range l.sites {
		drops := l.compareVerdicts(s)
		assert.Equal(l.t, !s.isChained(), drops[l.connections[0]] != nil, "%s: the host port", s.name) // the other plugin masquerades the pod
		assert.Nil(l.t, drops[l.connections[1]], "%s: the node port", s.name)
	}
}

// apply replaces all policies. New names show when the agents have them.
func (l *whyLab) apply(policies []object) {
	for _, path := range l.applied {
		l.request(http.MethodDelete, path, "")
	}
	l.applied, l.generation = nil, l.generation+1
	suffix := fmt.Sprint("-g", l.generation)
	for _, p := range policies {
		p = maps.Clone(p)
		name := p["metadata"].(object)["name"].(string) + suffix
		p["metadata"] = object{"name": name}
		text, err := json.Marshal(p)
		require.NoError(l.t, err)
		path := fmt.Sprintf("/apis/%s/namespaces/default/%sies", p["apiVersion"], strings.TrimSuffix(strings.ToLower(p["kind"].(string)), "y"))
		l.request(http.MethodPost, path, "%s", text)
		l.applied = append(l.applied, path+"/"+name)
	}
	l.awaitAgents(func(agent *rest.Client) bool {
		list, _ := agent.Policies(l.t.Context())
		return len(list.Policies) == len(policies) && !slices.ContainsFunc(list.Policies, func(p gen.Policy) bool { return !strings.Contains(fmt.Sprint(p), suffix) })
	})
}

// awaitAgents returns when all agents know a change, and enforce what they know.
func (l *whyLab) awaitAgents(knows func(*rest.Client) bool) {
	for _, s := range l.sites {
		for _, agent := range s.clients {
			await(l.t, "an agent of "+s.name, func() error {
				known := knows(agent)
				r, err := agent.PolicyRevision(l.t.Context())
				if !known || r.Realized < r.Revision {
					return errors.New("the change is not in force")
				}
				return err
			})
		}
	}
}

// compareVerdicts asks all agents about each connection, and about the flow of each drop.
func (l *whyLab) compareVerdicts(s *site) map[*scenario]*gen.Event {
	drops := map[*scenario]*gen.Event{}
	for _, c := range l.connections {
		want := gen.VerdictAllow
		if drop := s.try(c); drop != nil {
			want, drops[c] = gen.VerdictDeny, drop
			text, err := json.Marshal(drop)
			require.NoError(l.t, err)
			e, err := s.clients[nodeOf(drop)].Why(l.t.Context(), drop.Source.IP, drop.Destination.IP, "1", "", rest.Request{Flow: string(text)})
			require.NoError(l.t, err)
			assert.Equal(l.t, want, e.Verdict, "%s\n%s\n%s", s.describe(c), text, e.Text)
		}
		for i, n := range nodes {
			e := s.why(i, c)
			if l.counts["why: "+string(e.Verdict)]++; e.Verdict != "unknown" || !s.audits() { // only another plugin's masquerading is not known
				assert.Equal(l.t, want, e.Verdict, "%s, asked on %s\n%s%s", s.describe(c), n, e.Text, endsOf(drops[c]))
			}
		}
	}
	return drops
}

// applyChanges makes each change with which weir why says that a connection would be allowed.
func (l *whyLab) applyChanges(s *site, c *scenario, policies []testPolicy) {
	l.apply(objectsOf(policies))
	e := s.why(max(c.backends[0].node, 1)-1, c)
	peerOf := func(words string) string {
		if pod, ok := strings.CutPrefix(words, "default/"); ok {
			return "app=" + l.labels[pod]["app"]
		}
		if i := slices.IndexFunc(nodes, func(n host) bool { return words == "node:"+n.name }); i >= 0 {
			words = nodes[i].addrs[c.family].String()
		}
		if a, err := netip.ParseAddr(words); err == nil {
			return netip.PrefixFrom(a, a.BitLen()).String()
		}
		return strings.TrimPrefix(words, "the entity ")
	}
	for _, j := range []*gen.DirectionVerdict{e.Egress, e.Ingress, e.PredictedEgress, e.PredictedIngress} {
		if j == nil || j.Verdict == gen.VerdictAllow {
			continue
		}
		for _, change := range j.Changes {
			restore := func() { l.apply(objectsOf(policies)) }
			if m := regexp.MustCompile(`label (\w+)=?(\S*) on default/(\w+)`).FindStringSubmatch(change.Text); m != nil {
				l.setLabel(m[3], m[1], m[2])
				l.apply(objectsOf(policies)) // only a new revision shows that the kernel has followed the label
				restore = func() { l.setLabel(m[3], m[1], l.labels[m[3]][m[1]]); l.apply(objectsOf(policies)) }
			} else {
				if !strings.Contains(change.Text, " and ") && strings.Contains(change.Text, "gress[") { // one existing rule
					require.NotNil(l.t, change.Rule.Index, change.Text)
					assert.Contains(l.t, change.Text, fmt.Sprintf("gress[%d]", *change.Rule.Index), "the field names another rule than the text")
				}

				changed := policies
				for step := range strings.SplitSeq(change.Text, " and ") {
					changed = edited(changed, step, peerOf)
				}
				l.apply(objectsOf(changed))
			}
			drop := s.try(c)
			atEgress := j == e.Egress || j == e.PredictedEgress
			assert.True(l.t, drop == nil || !change.Alone && atEgress != (drop.Direction == gen.DirectionEgress), "%s: still denied %s\n%s%s", s.describe(c), change.Text, e.Text, endsOf(drop))
			l.counts["changes of a "+string(change.Kind)]++
			restore()
		}
	}
}

// setLabel removes the label if the value is empty.
func (l *whyLab) setLabel(pod, key, value string) {
	l.request(http.MethodPatch, apiPods+"/"+pod, "metadata: {labels: {%s: %s}}", key, cmp.Or(value, "null"))
	l.awaitAgents(func(agent *rest.Client) bool {
		e, err := agent.Why(l.t.Context(), "default/"+pod, outside.addrs[0].String(), "1", "", rest.Request{})
		has, _ := labels.ParseArray(e.From.Labels...)
		now, _ := has.Get(labels.SourceK8s, key)
		return err == nil && now == value
	})
}

// applyPageRemedy adds the page's policies. A flow to a frontend does not show the backend, which may need one more.
func (l *whyLab) applyPageRemedy(s *site, c *scenario, policies []testPolicy) {
	objects := objectsOf(policies)
	for drop := s.try(c); drop != nil; {
		out, code := s.weir(nodes[nodeOf(drop)], "why", "--last", "DENIED")
		assert.Equal(l.t, 1, code, "%s\n%s", s.describe(c), out)
		r := s.remedyOf(drop)
		if r.YAML == "" {
			assert.Contains(l.t, fmt.Sprint(r.Obstacles), "the deny rule", "%s\n%s", s.describe(c), out)
			return
		}
		assert.NotContains(l.t, fmt.Sprint(r.Notes), "could not try")
		for document := range strings.SplitSeq(r.YAML, "\n---\n") {
			objects = append(objects, nil)
			require.NoError(l.t, yaml.Unmarshal([]byte(document), &objects[len(objects)-1]))
		}
		l.apply(objects)
		l.counts["policies of the page"]++
		next := s.try(c)
		if !assert.True(l.t, next == nil || drop.Destination.Pod == "" && next.Destination.Pod != "", "%s: still denied with\n%s%s", s.describe(c), r.YAML, endsOf(next)) {
			return
		}
		drop = next
	}
}

func endsOf(drop *gen.Event) string {
	if drop == nil {
		return "it has passed"
	}
	return fmt.Sprintf("%s (identity %d) -> %s dropped at %s by %s", drop.Source.IP, drop.Source.Identity, drop.Destination.IP, drop.Direction, drop.Rule.Text)
}

func nodeOf(e *gen.Event) int {
	return slices.IndexFunc(nodes, func(n host) bool { return strings.HasSuffix(e.Node, n.name) })
}

func (s *site) describe(c *scenario) string {
	return fmt.Sprintf("%s: %s to %s by %s %s, local: %t", s.name, c.client, c.backends[0], c.ways[0], c.address(0), c.local)
}

func (s *site) weir(n host, args ...string) (string, int) {
	cmd := exec.CommandContext(s.t.Context(), box.Binary(s.t, "weir"), append(args, "--socket", s.socket(n))...)
	out, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.ExitCode() > 1 {
		out = append(out, failed.Stderr...)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func (s *site) startPage(n host) (address string) {
	s.run(n, box.Binary(s.t, "weir"), "ui", "--socket", s.socket(n)).Await(s.t, func() error {
		text, err := os.ReadFile(filepath.Join(s.dir, n.name+"-weir.log"))
		if address = regexp.MustCompile(`http://\S+/\w+/`).FindString(string(text)); address == "" {
			return errors.New("the page has no address yet")
		}
		return err
	})
	return address
}

func (s *site) remedyOf(e *gen.Event) ui.Remedy {
	browser := http.Client{Transport: &http.Transport{DialContext: s.netns(nodes[nodeOf(e)].name).Dial, DisableKeepAlives: true}}
	response, err := browser.Get(s.pages[nodeOf(e)] + "api/flow?q=" + e.UUID)
	require.NoError(s.t, err)
	text, err := io.ReadAll(response.Body)
	var panel struct{ Remedy ui.Remedy }
	require.NoError(s.t, errors.Join(err, response.Body.Close(), json.Unmarshal(text, &panel)), "%s", text)
	return panel.Remedy
}

// why returns the answer for the way that the packets take: the router leads load balancers to n1.
func (s *site) why(node int, c *scenario) gen.Explanation {
	to := c.address(0)
	e, err := s.clients[node].Why(s.t.Context(), s.sources[c], to.Addr().String(), fmt.Sprint(to.Port()), "", rest.Request{Each: true})
	require.NoError(s.t, err, s.describe(c))
	for _, part := range e.Parts {
		if len(e.Parts) == 1 || strings.HasSuffix(part.Via, " on n1") {
			return part
		}
	}
	return e
}

func (s *site) connect(ctx context.Context, c *scenario, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := s.netns(c.client.name).Dial(ctx, "tcp", c.address(0).String())
	if err != nil {
		return err
	}
	s.sources[c] = conn.LocalAddr().(*net.TCPAddr).IP.String()
	return errors.Join(conn.(*net.TCPConn).SetLinger(0), conn.Close())
}

// openings returns those of the newest flows of all nodes that are about a SYN after a time.
func (s *site) openings(since time.Time, newest int) (all []gen.Event) {
	for _, agent := range s.clients {
		require.NoError(s.t, agent.Flows(s.t.Context(), gen.GetFlowsParams{Number: newest}, func() {}, rest.Decoding("read the flows", func(e gen.Event) error {
			if e.TCPFlags == "SYN" && e.Time.After(since) {
				all = append(all, e)
			}
			return nil
		})))
	}
	return all
}

// try makes a connection, and returns the flow of its drop; nil: it has passed.
func (s *site) try(c *scenario) *gen.Event {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	begin, done := time.Now(), make(chan error, 1)
	go func() { done <- s.connect(ctx, c, 30*time.Second) }()
	for {
		select {
		case err := <-done:
			require.NoError(s.t, err, "%s fails without a drop", s.describe(c))
			return nil
		case <-time.After(20 * time.Millisecond):
		}
		for _, e := range s.openings(begin, 10) {
			if e.Type == gen.EventDrop {
				cancel()
				require.Error(s.t, <-done, "%s passes despite a drop", s.describe(c))
				return &e
			}
		}
	}
}

// record makes each connection once, and tells their flows apart by time.
func (s *site) record(connections []*scenario) {
	var begins []time.Time
	for _, c := range connections {
		time.Sleep(5 * time.Millisecond)
		begins = append(begins, time.Now())
		time.Sleep(5 * time.Millisecond)
		require.NoError(s.t, s.connect(s.t.Context(), c, time.Minute))
	}
	time.Sleep(time.Second) // a pod's connection to itself has no flow to wait for
	for _, e := range s.openings(begins[0], 1000) {
		next, _ := slices.BinarySearchFunc(begins, e.Time, time.Time.Compare)
		s.recorded[connections[next-1]] = append(s.recorded[connections[next-1]], e)
	}
}

// checked is what weir check enforcement has printed for all nodes.
type checked struct {
	lines    []gen.Disruption
	warnings string
	failed   bool
}

func (l *whyLab) checkEnforcement(s *site, policies []object) checked {
	var all []gen.Disruption
	var text []byte
	for _, p := range policies {
		document, err := yaml.Marshal(p)
		require.NoError(s.t, err)
		text = fmt.Appendf(text, "---\n%s", document)
	}
	file := filepath.Join(s.dir, "draft.yaml")
	require.NoError(s.t, os.WriteFile(file, text, 0o600))
	for _, n := range nodes {
		l.kubelet.Sockets.Store(n.name, s.socket(n))
	}
	var problems strings.Builder
	cmd := exec.CommandContext(s.t.Context(), "nsenter", fmt.Sprint("--net=", l.apiNetns), l.kubelet.Weir, "check", "enforcement", "--live",
		"--kubeconfig", l.api.Admin, "--request-timeout=2m", "-f", file, "-o", "json")
	cmd.Stderr = &problems
	out, _ := cmd.Output() // it ends with 1 if it lists a cut
	require.NoError(s.t, json.Unmarshal(out, &all), problems.String())
	if s == l.sites[0] {
		l.compareMap(s, file, all)
	}
	return checked{all, problems.String(), !cmd.ProcessState.Success()}
}

// compareList demands a line for each dropped connection, and a dropped connection for each line that says "cut".
// The record has only the ends behind a node's port or a load balancer, so a line may also be about a direct call between those.
func (s *site) compareList(check checked, drops map[*scenario]*gen.Event) {
	names := func(name string, p gen.EventPeer) bool {
		return slices.Contains([]string{p.Pod, p.IP, strings.Replace(p.Workload, "StatefulSet", "default", 1)}, name) ||
			slices.ContainsFunc(p.Labels, func(l string) bool { return strings.HasPrefix(l, "reserved:"+name) })
	}
	isAbout := func(d gen.Disruption, e gen.Event) bool {
		return names(d.From, e.Source) && names(d.To, e.Destination) && d.Port == int(e.Destination.Port)
	}

	confirmed := map[gen.Disruption]bool{}
	for c, drop := range drops {
		asNode := slices.ContainsFunc(s.recorded[c], func(e gen.Event) bool { return names("remote-node", e.Source) })
		found := s.audits() && asNode && names("world", drop.Source) && check.failsFor(c)
		for _, d := range check.lines {
			for _, e := range s.recorded[c] {
				if isAbout(d, e) {
					found, confirmed[d] = true, true
				}
			}
		}
		if !found {
			s.t.Errorf("check enforcement lacks %s: %s\nrecorded: %+v\nlisted: %+v", s.describe(c), endsOf(drop), s.recorded[c], check)
		}
	}

	for _, d := range check.lines {
		for c, flows := range s.recorded {
			for _, e := range flows {
				if d.Effect != "unjudged" && !confirmed[d] && c.ways[0] != direct && c.ways[0] != clusterIP && isAbout(d, e) {
					confirmed[d] = s.dropsDirectCall(e)
				}
			}
		}
		if d.Effect != "unjudged" && !confirmed[d] {
			s.t.Errorf("check enforcement lists what was not cut: %s: %+v", s.name, d)
		}
	}
}

// failsFor reports whether the check names the Service of a connection, because audit mode has recorded its clients as nodes.
func (check checked) failsFor(c *scenario) bool {
	warning := fmt.Sprintf(`pass only as nodes.*\bdefault/s%d\b`, c.service(0))
	return check.failed && regexp.MustCompile(warning).MatchString(check.warnings)
}

// dropsDirectCall calls the destination of a flow, which must be a pod, from the host that has its source address.
func (s *site) dropsDirectCall(e gen.Event) bool {
	c := &scenario{ways: []way{direct}, transport: tcp}
	for _, h := range hosts {
		for family, addr := range h.addrs {
			switch addr.String() {
			case e.Source.IP:
				c.client, c.family = h, family
			case e.Destination.IP:
				c.backends = []host{h}
			}
		}
	}
	return c.client.name != "" && e.Destination.Pod != "" && s.try(c) != nil
}
