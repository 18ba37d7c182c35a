//go:build kube

package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/api/v1/gen"
)

// probedPorts are those of the web servers and of the database.
var probedPorts = []string{"8000", "5432"}

// onLaptop runs a script on the router, which is no node and has only a kubeconfig. It returns both outputs.
func (d *day) onLaptop(script string) (string, error) {
	return d.try(fmt.Sprintf(`export HOME=%q; ln -s "$PWD/bin/weir" ~/weir; ln -s weir ~/kubectl-weir; cd
		PATH=~:$PATH nsenter --net=$OUTSIDE bash -ec '%s'`, d.t.TempDir(), strings.ReplaceAll(script, "'", `'\''`)))
}

// pair is a TCP connection between two pods.
type pair struct{ from, to, port string }

func (p pair) String() string { return fmt.Sprintf("%s -> %s %s/TCP", p.from, p.to, p.port) }

// sendPackets tries all pairs. A closed port answers, so only a denial times out.
func (d *day) sendPackets(pods []corev1.Pod) (map[pair]gen.Verdict, error) {
	verdicts := map[pair]gen.Verdict{}
	var mu sync.Mutex
	var probes errgroup.Group
	probes.SetLimit(9)
	for _, from := range pods {
		var script strings.Builder
		for _, to := range pods {
			for _, port := range probedPorts {
				if to.UID != from.UID {
					fmt.Fprintf(&script, "echo %s/%s %s $(nc -w 4 %s %[3]s -e true 2>&1) & ", to.Namespace, to.Name, port, to.Status.PodIP)
				}
			}
		}
		probes.Go(func() error {
			out, err := d.try(fmt.Sprintf("kubectl -n %s exec %s -- sh -c '%s wait'", from.Namespace, from.Name, &script))
			results := regexp.MustCompile(`(?m)^(\S+) (\d+)(?:| .*refused| .*(timed out))$`).FindAllStringSubmatch(out, -1)
			if len(results) != (len(pods)-1)*len(probedPorts) {
				return errors.Join(err, fmt.Errorf("the probes of %s printed:\n%s", from.Name, out))
			}
			mu.Lock()
			defer mu.Unlock()
			for _, r := range results {
				verdict := gen.VerdictAllow
				if r[3] != "" {
					verdict = gen.VerdictDeny
				}
				verdicts[pair{from.Namespace + "/" + from.Name, r[1], r[2]}] = verdict
			}
			return nil
		})
	}
	return verdicts, probes.Wait()
}

// checkWhy asks about all pairs at once, by the prefix of the pods. It then asks by name about a few of each verdict.
func (d *day) checkWhy() (failed error) {
	begin, pods := time.Now(), d.pods("labelSelector=role")
	packets, err := d.sendPackets(pods)
	if err != nil {
		return err
	}
	answers := map[string]gen.Verdict{}
	for _, port := range probedPorts {
		var whole gen.Explanation
		out, _ := d.onLaptop("kubectl weir why -o json $POD_CIDRS $POD_CIDRS:" + port)
		if err := json.Unmarshal([]byte(out), &whole); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		for _, part := range whole.Parts {
			for _, connection := range part.Connections {
				answers[connection] = part.Verdict
			}
		}
	}
	count := map[gen.Verdict]int{}
	for p, want := range packets {
		if got := answers[p.String()]; got != want {
			failed = errors.Join(failed, fmt.Errorf("%s: the packets say %s, and why says %q", p, want, got))
		}
		count[want]++
		if count[want] > 3 {
			continue
		}
		out, err := d.onLaptop(fmt.Sprintf("weir why --live %s %s:%s", p.from, p.to, p.port))
		if !strings.HasPrefix(out, fmt.Sprintf("%s: %s\n", p, want)) || strings.Contains(out, "not checked") || (err == nil) != (want == gen.VerdictAllow) {
			failed = errors.Join(failed, fmt.Errorf("the packets say %s, and why says:\n%s", want, out), err)
		}
	}
	d.t.Logf("connections between %d pods: %v (%.0f s)", len(pods), count, time.Since(begin).Seconds())
	if len(count) < 2 {
		failed = errors.Join(failed, errors.New("all packets had the same fate"))
	}
	return failed
}

// laptopCommands must succeed, and print something that matches.
var laptopCommands = []struct{ script, want string }{
	{"kubectl weir status", "(?s)== node1: .*endpoints are ready.*== node2: .*endpoints are ready"},
	{"kubectl weir observe --verdict deny --last 500 -o jsonpb | grep -o 'node[12]\"' | sort -u", "(?s)node1.*node2"},
	{"kubectl weir observe --follow --pod confined | head -1", "default/confined.* denied"},
	{"kubectl weir policy suggest --since 1m -n default", "(?s)kind: .*NetworkPolicy.*app: client2"},
	{"kubectl weir sysdump; weir sysdump show weir-sysdump.zip", "(?s)== node1.*status: .*== node2.*status: "},
	{`mkfifo out; kubectl weir ui >out & trap "kill $!" EXIT; exec <out; read -r _ page _
		curl -fsS "$page" "${page}api/map" "${page}api/status"`, "(?s)<title>.*confined.*node1.*node2"},
	{"kubectl weir policy table --live --port 5432", "stranger"},
	{"kubectl weir policy lint --live || [ $? = 1 ]", `WL\d+|finding`},
	{`pod() { kubectl get pods -l app=$1 -o jsonpath='{.items[0].metadata.name}'; }
		kubectl weir policy explain --live default/$(pod stranger2) default/$(pod db) 5432 || [ $? = 1 ]`, "5432/TCP: deny"},
	{`mkdir new; printf '%s\n' --- '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open},
  spec: {podSelector: {matchLabels: {role: db}}, ingress: [{}]}}' >new/open.yaml
		kubectl weir policy diff --live new || [ $? = 1 ]`, "stranger.* -> .*db"},
}

func (d *day) checkLaptopCommands() (failed error) {
	begin := time.Now()
	for _, c := range laptopCommands {
		out, err := d.onLaptop(c.script)
		if err != nil || !regexp.MustCompile(c.want).MatchString(out) {
			failed = errors.Join(failed, fmt.Errorf("%s\nshould match %q, and printed:\n%.3000s", c.script, c.want, out), err)
		}
	}
	d.t.Logf("%d commands (%.0f s)", len(laptopCommands), time.Since(begin).Seconds())
	return errors.Join(failed, poll(time.Minute, func() error {
		out, err := d.try("for pod in $(kubectl -n kube-system get pods -l app.kubernetes.io/name=weir -o name); do kubectl -n kube-system exec $pod -- ps; done")
		if strings.Contains(out, "dial-stdio") {
			return fmt.Errorf("a command has outlived its caller:\n%s", out)
		}
		return err
	}))
}
