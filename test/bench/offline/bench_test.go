package offline

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

var (
	weir   = flag.String("weir", "../../../bin/weir", "the binary to measure")
	former = flag.String("former", "", "an older binary, with which the runs on 5,000 policies are compared")
	keep   = flag.String("keep", "", "write the folders here and keep them")
)

const appsPerNamespace = 20

// Every application has its own policy: it serves the application before it and the first
// one of the cluster, and calls the next one, DNS, and a partner outside.
const (
	policy = `---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: $app, namespace: $ns}
spec:
  podSelector: {matchLabels: {app: $app}}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{podSelector: {matchLabels: {app: $client}}}$public]
      ports: [{port: http}]
    - from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: app-0}}}]
      ports: [{port: metrics}]
  egress:
    - to: [{podSelector: {matchLabels: {app: $server}}}]
      ports: [{port: http}]
    - ports: [{port: $dns, protocol: UDP}]
    - to: [{ipBlock: {cidr: $partner}}]
      ports: [{port: 443}]
`
	workload = `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: $app, namespace: $ns, labels: {app: $app}}
spec:
  replicas: 3
  selector: {matchLabels: {app: $app}}
  template:
    metadata: {labels: {app: $app, app.kubernetes.io/version: 1.2.3}}
    spec:
      serviceAccountName: $app
      containers:
        - name: main
          image: registry.example/$app:1.2.3
          env: [{name: SERVER, value: $server}, {name: LOG, value: info}]
          ports: [{name: http, containerPort: $port}, {name: metrics, containerPort: 9100}]
          readinessProbe: {httpGet: {path: /ready, port: http}}
          resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 128Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: $app, namespace: $ns}
spec:
  selector: {app: $app}
  ports: [{port: 80, targetPort: http}]
`
	pod = `---
apiVersion: v1
kind: Pod
metadata: {name: $app-%d, namespace: $ns, labels: {app: $app}}
spec:
  containers:
    - name: main
      image: registry.example/$app:1.2.3
      ports: [{name: http, containerPort: $port}, {name: metrics, containerPort: 9100}]
`
)

// writeFolder writes a file per namespace. In the version "one", one more application is
// public; in "all", every policy has another port for DNS; "none" has no policies.
func writeFolder(dir, version, template string, apps int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if version != "none" {
		template += policy
	}
	for first := 0; first < apps; first += appsPerNamespace {
		ns := fmt.Sprint("team-", first/appsPerNamespace)
		text := "apiVersion: v1\nkind: Namespace\nmetadata: {name: " + ns + "}\n"
		for i := first; i < first+appsPerNamespace; i++ {
			values := map[string]string{"ns": ns, "app": fmt.Sprint("app-", i), "client": fmt.Sprint("app-", max(i-1, 0)), "server": fmt.Sprint("app-", i+1),
				"port": fmt.Sprint(8000 + i%37), "partner": fmt.Sprintf("198.18.%d.0/24", i%50), "dns": "53"}
			if i == first || version == "one" && i == 7 {
				values["public"] = ", {ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8]}}"
			}
			if version == "all" {
				values["dns"] = "5353"
			}
			text += os.Expand(template, func(name string) string { return values[name] })
		}
		if err := os.WriteFile(filepath.Join(dir, ns+".yaml"), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func BenchmarkCommands(b *testing.B) {
	root := *keep
	if root == "" {
		root = b.TempDir()
	}
	for _, size := range []struct {
		name, template, former string
		apps                   int
		commands               []string
	}{
		{"500", workload, "", 500, []string{"table base", "table base -o svg", "table base -o html", "table base -o json", "diff base one", "diff base all", "diff base none"}},
		{"5000", fmt.Sprintf(strings.Repeat(pod, 4), 0, 1, 2, 3), *former, 5000, []string{"table base --pod app-7-0", "diff base one", "diff base all"}},
	} {
		dir := filepath.Join(root, size.name)
		for _, version := range []string{"base", "one", "all", "none"} {
			if err := writeFolder(filepath.Join(dir, version), version, size.template, size.apps); err != nil {
				b.Fatal(err)
			}
		}
		for _, command := range size.commands {
			b.Run(size.name+"/"+command, func(b *testing.B) { measure(b, dir, command, size.former) })
		}
	}
}

// cost is what runs of a command have used.
type cost struct {
	seconds, cpuSeconds, megabytes float64
	former                         bool // of the older binary
}

// run runs the command once, and adds its cost.
func (sum *cost) run(b *testing.B, binary, dir, command string) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		b.Fatal(err)
	}
	want := 0
	if strings.HasPrefix(command, "diff") {
		want = 1
	}
	c, start := exec.CommandContext(b.Context(), binary, strings.Fields("policy "+command)...), time.Now()
	c.Dir, c.Stderr = dir, os.Stderr
	err = c.Run()
	missed := err == nil && sum.former // a former diff does not see an opening to the world
	if c.ProcessState.ExitCode() != want && !missed {
		b.Fatalf("the exit code of %s is not %d: %v", binary, want, err)
	}
	sum.seconds += time.Since(start).Seconds()
	sum.cpuSeconds += (c.ProcessState.UserTime() + c.ProcessState.SystemTime()).Seconds()
	sum.megabytes = max(sum.megabytes, float64(c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)*1024/1e6)
}

// measure runs the two binaries in turn, so that a change of the machine's speed affects both.
// former may be empty.
func measure(b *testing.B, dir, command, former string) {
	now, was := cost{}, cost{former: true}
	for b.Loop() {
		now.run(b, *weir, dir, command)
		if former != "" {
			was.run(b, former, dir, command)
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(now.seconds/float64(b.N), "s/op")
	b.ReportMetric(now.cpuSeconds/float64(b.N), "CPU-s/op")
	b.ReportMetric(now.megabytes, "MB")
	if former != "" {
		b.ReportMetric(now.seconds/was.seconds, "time/former")
		b.ReportMetric(now.cpuSeconds/was.cpuSeconds, "CPU/former")
	}
}
