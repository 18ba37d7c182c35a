//go:build kube

package kube

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/test/kube/secondengine"
)

// callPatience is the longest time that a call of the program app can take.
const callPatience = 10 * time.Second

// allowance lets some calls fail that begin in a period.
type allowance struct {
	period
	covers func(secondengine.Call) bool
}

// allowFailures lets calls fail from now until end is called.
func (m *month) allowFailures(covers func(secondengine.Call) bool) (end func()) {
	a := &allowance{period{time.Now().Add(-callPatience), time.Now().AddDate(1, 0, 0)}, covers}
	m.allowances = append(m.allowances, a)
	return func() { a.End = time.Now() }
}

// allowFailuresOfNode lets the calls from and to the pods of a node fail, also those by their Services.
func (m *month) allowFailuresOfNode(n *node) {
	var clients []string
	addresses := strings.Fields(m.must(fmt.Sprintf(`kubectl get endpointslices -A --no-headers \
			-o 'custom-columns=:.metadata.namespace,:.metadata.ownerReferences[0].name,:.endpoints[*].nodeName' | grep -w %s |
		while read -r namespace name _; do kubectl -n $namespace get service $name -o 'jsonpath={.spec.clusterIP} '; done`, n.name)))
	for _, p := range m.pods("fieldSelector=status.phase=Running,spec.nodeName=" + n.name) {
		clients = append(clients, p.Namespace+"."+p.Name)
		addresses = append(addresses, p.Status.PodIP)
	}

	m.allowFailures(func(c secondengine.Call) bool {
		isServer := func(address string) bool { return strings.Contains(c.Problem, address+":") }
		return slices.Contains(clients, c.Client) || slices.ContainsFunc(addresses, isServer)
	})
}

// checkCalls fails for each call that has failed since the last check without an allowance. It returns the number of answers so far.
func (m *month) checkCalls(step string) (answered int) {
	failures := map[string][]secondengine.Call{}
	for _, c := range m.Calls(m.t) {
		isAllowed := func(a *allowance) bool { return c.Begin.After(a.Begin) && c.Begin.Before(a.End) && a.covers(c) }
		switch {
		case c.Begin.Before(m.wantedSince), m.reported[c]:
		case c.Problem == "":
			answered++
		case !slices.ContainsFunc(m.allowances, isAllowed):
			m.reported[c] = true
			pair := c.Client + " -> " + c.Server
			failures[pair] = append(failures[pair], c)
		}
	}

	for _, pair := range slices.Sorted(maps.Keys(failures)) {
		first := failures[pair][0]
		m.t.Errorf("%s: %s failed %d times, first at %s: %s", step, pair, len(failures[pair]), first.Begin.UTC().Format(time.TimeOnly), first.Problem)
	}
	return answered
}

// unanswered returns the patterns of "CLIENT SERVER" that match no answered call since a time.
func (m *month) unanswered(since time.Time, patterns []string) []string {
	answered := map[string]bool{}
	for _, c := range m.Calls(m.t) {
		if c.Problem == "" && c.Begin.After(since) {
			answered[c.Client+" "+c.Server] = true
		}
	}

	pairs := slices.Collect(maps.Keys(answered))
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool {
		return slices.ContainsFunc(pairs, regexp.MustCompile("^"+pattern+"$").MatchString)
	})
}

// awaitAnswers waits until each call that the workloads make or get has been answered since a time.
func (m *month) awaitAnswers(since time.Time, workloads ...workload) {
	m.t.Helper()
	assert.NoError(m.t, poll(3*time.Minute, func() error {
		if missing := m.unanswered(since, patternsOf(workloads...)); len(missing) > 0 {
			return fmt.Errorf("these calls get no answer: %q", missing)
		}
		return nil
	}))
}

// patternsOf returns a pattern of "CLIENT SERVER" for each call that the workloads make, or get as members of a group.
func patternsOf(workloads ...workload) (patterns []string) {
	callers := map[string]string{"metrics": "monitoring", "routes": "ingress", "instances": "cnpg-system", "ray": "ml", "ingress": "outside", "backends": "traefik"}

	for _, w := range workloads {
		if w.idle || w.kind == "CronJob" {
			continue
		}

		pod := strings.Replace(w.name, "/", `\.`, 1) + `\S*`
		for task := range strings.FieldsSeq(w.tasks) {
			switch fields := strings.Split(task, ","); fields[0] {
			case "serve", "need": // the later tasks start only after a "need"
			case "each":
				patterns = append(patterns, pod+` \S+`)
			case "announce":
				patterns = append(patterns, callers[fields[1]]+`\.\S+ `+pod)
			default:
				patterns = append(patterns, pod+" "+fields[1])
			}
		}
	}
	return patterns
}

// runningPods returns the pods whose NAMESPACE/NAME begins with a prefix.
func (m *month) runningPods(prefix string) []corev1.Pod {
	pods := slices.DeleteFunc(m.pods("fieldSelector=status.phase=Running"), func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || !strings.HasPrefix(p.Namespace+"/"+p.Name, prefix)
	})
	require.NotEmpty(m.t, pods, "no pod %s runs", prefix)
	return pods
}

// address returns the address of a port of the first pod with a prefix.
func (m *month) address(prefix string, port int) string {
	return fmt.Sprintf("%s:%d", m.runningPods(prefix)[0].Status.PodIP, port)
}

// reached tries one connection from a pod to each address, and returns those that answer. These are not among the Calls.
func (m *month) reached(client corev1.Pod, addresses ...string) []string {
	m.t.Helper()
	probes := fmt.Sprintf("for address in %s; do RES=/dev/shm app once,probe,$address 2>&1 && echo reached $address & done; wait", strings.Join(addresses, " "))
	out, err := m.try(fmt.Sprintf("kubectl -n %s exec %s -- sh -c '%s'", client.Namespace, client.Name, probes))
	assert.NoError(m.t, err, out)

	var answered []string
	for _, address := range addresses {
		if strings.Contains(out, "reached "+address+"\n") {
			answered = append(answered, address)
		} else {
			assert.Contains(m.t, out, "dial tcp4 "+address+": i/o timeout", "only a dropped connection counts as denied")
		}
	}
	return answered
}

// probe is a connection that no workload makes by itself.
type probe struct {
	client  corev1.Pod
	address string
}

// passing tries all probes at once, and returns those that get an answer.
func (m *month) passing(probes map[string]probe) (names []string) {
	var all sync.WaitGroup
	var lock sync.Mutex

	for name, p := range probes {
		all.Go(func() {
			if len(m.reached(p.client, p.address)) > 0 {
				lock.Lock()
				defer lock.Unlock()
				names = append(names, name)
			}
		})
	}
	all.Wait()
	return names
}
