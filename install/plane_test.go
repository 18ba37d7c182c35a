package install

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// plane is a real API server with the scheduler and the controllers of workloads. Its nodes are only objects: while a test
// waits, it plays their kubelets. They report each pod as ready, and run only the command of a Job for real.
type plane struct {
	*apiserver.Server
	netns, dir, operator string
	controllers          *apiserver.Process

	jobs    map[string]*background // by the paths of their pods
	cleaned map[string]bool        // the nodes that have run a pod of the DaemonSet weir-uninstall
}

// background is a command whose output and error may be read once ended is closed.
type background struct {
	ended  chan struct{}
	output []byte
	err    error
}

func (b *background) hasEnded() bool {
	select {
	case <-b.ended:
		return true
	default:
		return false
	}
}

func startPlane(t *testing.T, netns string) *plane {
	p := &plane{
		netns:    netns,
		dir:      t.TempDir(),
		operator: box.Binary(t, "weir-operator"),
		jobs:     map[string]*background{},
		cleaned:  map[string]bool{},
	}
	p.Server = apiserver.Start(t, apiserver.Options{Netns: netns, Flags: []string{
		"--disable-admission-plugins=TaintNodesByCondition",
		"--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
	}})

	start := func(name string, flags ...string) *apiserver.Process {
		flags = append(flags, "--kubeconfig="+p.Admin, "--leader-elect=false", "--secure-port=0", "--kube-api-qps=500")
		return apiserver.Run(t, p.command(t, apiserver.Program(name), flags...), filepath.Join(p.dir, name+".log"))
	}
	start("kube-scheduler")
	p.controllers = start("kube-controller-manager", "--controllers=daemonset,deployment,replicaset,job,garbagecollector")

	// The manual's commands name the chart as in a checkout.
	here, err := os.Getwd()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(here, filepath.Join(p.dir, "install")))
	return p
}

func (p *plane) command(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := box.CommandIn(t.Context(), p.netns, program, args...)
	path := []string{filepath.Dir(p.operator), filepath.Dir(apiserver.Program("helm")), os.Getenv("PATH")}
	cmd.Env = append(os.Environ(), "KUBECONFIG="+p.Admin, "KUBECACHEDIR="+p.dir, "PATH="+strings.Join(path, ":"))
	cmd.Dir, cmd.WaitDelay = p.dir, time.Second
	return cmd
}

func inBackground(cmd *exec.Cmd) *background {
	b := &background{ended: make(chan struct{})}
	go func() {
		defer close(b.ended)
		b.output, b.err = cmd.CombinedOutput()
	}()
	return b
}

// try runs a script, and returns both of its outputs.
func (p *plane) try(t *testing.T, script string) (string, error) {
	t.Helper()
	b := inBackground(p.command(t, "bash", "-eo", "pipefail", "-c", script))
	p.await(t, script, b.hasEnded)
	return string(b.output), b.err
}

func (p *plane) must(t *testing.T, script string) string {
	t.Helper()
	out, err := p.try(t, script)
	require.NoError(t, err, "%s\n%s", script, out)
	return out
}

func (p *plane) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	p.controllers.Await(t, func() error {
		p.playKubelets(t)
		if !done() {
			return errors.New("still waiting for: " + what)
		}
		return nil
	})
}

func (p *plane) playKubelets(t *testing.T) {
	report := func(path string, phase corev1.PodPhase, ready corev1.ConditionStatus) {
		p.Do(http.MethodPatch, path+"/status", fmt.Sprintf("status: {phase: %s, conditions: [{type: Ready, status: %q}]}", phase, ready))
	}

	for _, pod := range p.pods(t, "/api/v1/pods") {
		path := "/api/v1/namespaces/" + pod.Namespace + "/pods/" + pod.Name
		job := p.jobs[path]
		switch {
		case pod.DeletionTimestamp != nil:
			p.Do(http.MethodDelete, path+"?gracePeriodSeconds=0", "")
		case pod.Spec.NodeName != "" && pod.Status.Phase == corev1.PodPending:
			report(path, corev1.PodRunning, corev1.ConditionTrue)
			p.startContainers(t, path, pod)
		case job == nil || !job.hasEnded() || pod.Status.Phase != corev1.PodRunning:
		case job.err != nil:
			t.Logf("the Job has failed: %s", job.output)
			report(path, corev1.PodFailed, corev1.ConditionFalse)
		default:
			report(path, corev1.PodSucceeded, corev1.ConditionFalse)
		}
	}
}

func (p *plane) startContainers(t *testing.T, path string, pod corev1.Pod) {
	if pod.Labels["job-name"] != "" {
		p.jobs[path] = inBackground(p.operatorOf(t, pod))
	}
	if pod.Labels["app.kubernetes.io/name"] == "weir-uninstall" {
		p.cleaned[pod.Spec.NodeName] = true
	}
}

// operatorOf returns the command of a pod that runs weir-operator, with the rights of its account.
func (p *plane) operatorOf(t *testing.T, pod corev1.Pod) *exec.Cmd {
	account := "--kubeconfig=" + p.Kubeconfig("system:serviceaccount:"+pod.Namespace+":"+pod.Spec.ServiceAccountName)
	return p.command(t, p.operator, append(pod.Spec.Containers[0].Command[1:], account)...)
}

func (p *plane) pods(t *testing.T, path string) []corev1.Pod {
	code, answer := p.Do(http.MethodGet, path, "")
	require.Equal(t, http.StatusOK, code, answer)
	var list corev1.PodList
	require.NoError(t, json.Unmarshal([]byte(answer), &list))
	return list.Items
}

func (p *plane) create(t *testing.T, path, format string, args ...any) {
	code, answer := p.Do(http.MethodPost, path, fmt.Sprintf(format, args...))
	require.Equal(t, http.StatusCreated, code, answer)
}
