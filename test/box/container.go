package box

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/testutils"
)

// Tree returns the absolute path of a file in the source tree.
func Tree(t testing.TB, path string) string {
	return filepath.Join(Binary(t, "weir-agent"), "..", "..", path)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Runtime starts containers of install/weir.yaml by runc, with the manifest's commands, mounts
// and capabilities. It applies no seccomp profile and no limits.
type Runtime struct {
	Dir   string   // an empty folder for the image and the state of runc
	Enter []string // a command that enters the node's namespaces, such as nsenter --net=PATH
	// Paths maps a hostPath, a path below one, or the name of a ConfigMap to a folder of the
	// node. Every volume of a container needs an entry.
	Paths map[string]string
}

// Load packs programs by install/image.sh, and unpacks the archive as an OCI layout.
func (r Runtime) Load(t testing.TB, programs ...string) {
	t.Helper()
	shell := func(script string, args ...string) {
		cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script}, args...)...)
		cmd.Dir = r.Dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	shell(`"$0" localhost/weir:test image.tar "$@"; tar -xf image.tar`, append([]string{Tree(t, "install/image.sh")}, programs...)...)
	path := "index.json"
	for range 2 { // from the index to the manifest, and from there to the layer
		var refers struct{ Manifests, Layers []struct{ Digest string } }
		text, err := os.ReadFile(filepath.Join(r.Dir, path))
		must(t, err)
		must(t, json.Unmarshal(text, &refers))
		path = "blobs/" + strings.Replace(append(refers.Manifests, refers.Layers...)[0].Digest, ":", "/", 1)
	}
	shell(`mkdir rootfs; tar -xf "$0" -C rootfs; rm -r image.tar blobs`, path)
}

// Container is a started container. It is removed at the end of the test.
type Container struct {
	runtime Runtime
	bundle  string
	ended   chan struct{}
	err     error
}

// Start starts a container or init container of a DaemonSet. It does not wait for its process.
func (r Runtime) Start(t testing.TB, daemonSet, name string) *Container {
	t.Helper()
	bundle, err := os.MkdirTemp(r.Dir, "weir-"+name+"-")
	must(t, err)
	c := &Container{runtime: r, bundle: bundle, ended: make(chan struct{})}
	config, err := json.Marshal(r.config(t, PodOf(t, daemonSet), name))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(bundle, "config.json"), config, 0o600))
	must(t, exec.CommandContext(t.Context(), "cp", "-al", filepath.Join(r.Dir, "rootfs"), bundle).Run())
	log, err := os.Create(filepath.Join(bundle, "log"))
	must(t, err)
	defer log.Close()
	cmd := c.runc(context.Background(), []string{"run", "--no-new-keyring", "--bundle", bundle})
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	go func() { c.err = cmd.Wait(); close(c.ended) }()
	t.Cleanup(func() {
		c.call([]string{"delete", "--force"}) // it may have ended
		c.Wait()
		testutils.NoRaces(t, log.Name())
		if t.Failed() {
			t.Logf("end of the log of container %s:\n%s", name, tail(log.Name(), 30))
		}
	})
	return c
}

func (c *Container) runc(ctx context.Context, verb []string, args ...string) *exec.Cmd {
	words := slices.Concat(c.runtime.Enter, []string{"runc", "--root", filepath.Join(c.runtime.Dir, "state")}, verb, []string{filepath.Base(c.bundle)}, args)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.WaitDelay = time.Minute
	return cmd
}

func (c *Container) call(verb []string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	out, err := c.runc(ctx, verb, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("runc %s %s: %w: %s", verb[0], args, err, out)
	}
	return string(out), err
}

// Exec runs a command in the container and returns its output. It fails until the container runs.
func (c *Container) Exec(command ...string) (string, error) {
	return c.call([]string{"exec"}, command...)
}

// Signal sends a signal to the container's first process.
func (c *Container) Signal(s syscall.Signal) error {
	_, err := c.call([]string{"kill"}, fmt.Sprint(int(s)))
	return err
}

// Wait waits up to three minutes for the container's end. It returns nil for the exit code 0.
func (c *Container) Wait() error {
	select {
	case <-c.ended:
		return c.err
	case <-time.After(3 * time.Minute):
		return os.ErrDeadlineExceeded
	}
}

// PodSpec has the fields of a pod that a Runtime uses.
type PodSpec struct {
	HostPID                    bool
	InitContainers, Containers []containerSpec
	Volumes                    []struct {
		Name      string
		HostPath  struct{ Path string }
		ConfigMap struct{ Name string }
	}
}

type containerSpec struct {
	Name, WorkingDir string
	Command          []string
	Env              []struct{ Name, Value string }
	VolumeMounts     []struct {
		Name, MountPath, MountPropagation string
		ReadOnly                          bool
	}
	SecurityContext struct {
		Privileged, ReadOnlyRootFilesystem bool
		Capabilities                       struct{ Add []string }
	}
}

// Manifest decodes the object of install/weir.yaml with this kind and name.
func Manifest(t testing.TB, kind, name string, into any) {
	t.Helper()
	text, err := os.ReadFile(Tree(t, "install/weir.yaml"))
	must(t, err)
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct{ Name string }
		}
		if must(t, yaml.Unmarshal([]byte(document), &object)); object.Kind == kind && object.Metadata.Name == name {
			must(t, yaml.Unmarshal([]byte(document), into))
			return
		}
	}
	t.Fatalf("install/weir.yaml has no %s %s", kind, name)
}

// PodOf returns the pod of a DaemonSet of install/weir.yaml.
func PodOf(t testing.TB, daemonSet string) PodSpec {
	var object struct {
		Spec struct{ Template struct{ Spec PodSpec } }
	}
	Manifest(t, "DaemonSet", daemonSet, &object)
	return object.Spec.Template.Spec
}

// Source returns the hostPath or the ConfigMap of a volume.
func (p PodSpec) Source(volume string) string {
	for _, v := range p.Volumes {
		if v.Name == volume {
			return v.HostPath.Path + v.ConfigMap.Name
		}
	}
	return ""
}

// config returns the config.json of a container.
func (r Runtime) config(t testing.TB, pod PodSpec, name string) any {
	type object = map[string]any
	all := slices.Concat(pod.InitContainers, pod.Containers)
	i := slices.IndexFunc(all, func(c containerSpec) bool { return c.Name == name })
	if i < 0 {
		t.Fatalf("the pod has no container %s", name)
	}
	c := all[i]
	env := []string{"PATH=/bin"}
	for _, e := range c.Env {
		env = append(env, e.Name+"="+cmp.Or(e.Value, "box")) // the only valueFrom is the node's name
	}
	capabilities, readOnly := c.SecurityContext.Capabilities.Add, []string{"/proc/sys"}
	if c.SecurityContext.Privileged { // a subset, because a test machine may lack others
		capabilities, readOnly = strings.Fields("BPF PERFMON NET_ADMIN NET_RAW NET_BIND_SERVICE SYS_ADMIN SYS_PTRACE SETPCAP DAC_OVERRIDE CHOWN FOWNER KILL"), nil
	}
	for i := range capabilities {
		capabilities[i] = "CAP_" + capabilities[i]
	}
	var mounts []object
	mount := func(kind, from, to string, options ...string) {
		mounts = append(mounts, object{"type": kind, "source": from, "destination": to, "options": options})
	}
	mount("proc", "proc", "/proc")
	mount("tmpfs", "tmpfs", "/dev")
	mount("sysfs", "sysfs", "/sys", "ro")
	root := "rslave"
	for _, m := range c.VolumeMounts {
		propagation := cmp.Or(map[string]string{"Bidirectional": "rshared", "HostToContainer": "rslave"}[m.MountPropagation], "rprivate")
		if propagation == "rshared" {
			root = propagation
		}
		before := len(mounts)
		for path, dir := range r.Paths {
			if below, ok := strings.CutPrefix(path+"/", pod.Source(m.Name)+"/"); ok {
				if below != "" {
					mount("tmpfs", "tmpfs", m.MountPath, "mode=755")
				}
				mount("bind", dir, filepath.Join(m.MountPath, below), "rbind", propagation, map[bool]string{true: "ro", false: "rw"}[m.ReadOnly])
			}
		}
		if len(mounts) == before {
			t.Fatalf("Runtime.Paths has no folder for %s", pod.Source(m.Name))
		}
	}
	return object{
		"ociVersion": "1.0.2", "mounts": mounts, "root": object{"path": "rootfs", "readonly": c.SecurityContext.ReadOnlyRootFilesystem},
		"process": object{"args": c.Command, "env": env, "cwd": cmp.Or(c.WorkingDir, "/"),
			"capabilities": object{"bounding": capabilities, "permitted": capabilities, "effective": capabilities}},
		"linux": object{"rootfsPropagation": root, "readonlyPaths": readOnly, "namespaces": []object{{"type": "mount"}, {"type": "pid"}, {"type": "ipc"}}},
	}
}
