package folder

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/offline/testfile"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Folder is what was read.
type Folder struct {
	Path   string
	Sketch simulate.Sketch
	Tests  []*testfile.File
	Broken []Broken // tests that cannot be read
}

// Broken is a test that cannot be read.
type Broken struct {
	Path string
	Err  error
}

// Read reads a folder. If path is a file, Read reads the folder that holds it, but only
// the tests of that file.
func Read(path string, o filesource.Options, mode policytypes.Mode) (*Folder, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("reading policies and pods: %w", err)
	}
	f := &Folder{Path: path}
	if !info.IsDir() {
		f.Path = filepath.Dir(path)
	}
	files, err := filesource.List(path)
	if err != nil {
		return nil, fmt.Errorf("reading tests: %w", err)
	}
	for _, name := range files {
		if err := f.readTests(name); err != nil {
			return nil, err
		}
	}
	snap, problems, err := filesource.Load([]string{f.Path}, o)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, p := range problems {
		isBroken := slices.ContainsFunc(f.Broken, func(b Broken) bool { return b.Path == p.File })
		if !p.Warning && !isBroken {
			errs = append(errs, errors.New(p.String()))
		}
	}
	if err := errors.Join(errs...); err != nil {
		name := f.Path
		if name == "." {
			name = "the current folder (no folder was given)"
		}
		return nil, fmt.Errorf("%s cannot be judged:\n%w", name, err)
	}
	f.Sketch = Sketch(snap, o.ClusterName)
	f.Sketch.Mode, f.Sketch.Filter, f.Sketch.Node = mode, o.Labels, o.NodeName
	addOthers(&f.Sketch, snap)
	hosts, err := Outside(filepath.Join(f.Path, "lab", "outside.yaml"))
	if err != nil {
		return nil, err
	}
	f.Sketch.Hosts = append(hosts, f.Sketch.Hosts...)
	return f, nil
}

// Cluster is the folder's own world, without what its tests add.
func (f *Folder) Cluster() (*simulate.Cluster, error) {
	w, err := f.Sketch.World()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	c, err := simulate.New(w, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	return c, nil
}

// readTests reads the tests of a file and ignores its other objects, whose mistakes
// filesource reports. A file that is not YAML counts as a broken test if its name is
// that of a file of tests.
func (f *Folder) readTests(name string) error {
	text, err := filesource.ReadFile(name)
	if err != nil {
		return fmt.Errorf("reading tests: %w", err)
	}
	isTest, _ := filepath.Match("*_test.y*ml", filepath.Base(name))
	if !isTest && !testfile.MayHold(text) {
		return nil
	}
	tests, broken, err := testsOf(text, name)
	if err != nil && isTest {
		broken = append([]error{err}, broken...)
	}
	for _, err := range broken {
		f.Broken = append(f.Broken, Broken{name, err})
	}
	f.Tests = append(f.Tests, tests...)
	return nil
}

// testsOf reads the tests of a text, which may also hold other objects. It returns the
// valid tests, an error for each other test, and an error if the text itself cannot be
// read.
func testsOf(text []byte, name string) (tests []*testfile.File, broken []error, err error) {
	docs, err := k8s.Split(text, name)
	for _, d := range docs {
		if !d.IsTest() {
			continue
		}
		t, err := testfile.Read(d)
		if err != nil {
			broken = append(broken, err)
			continue
		}
		tests = append(tests, t)
	}
	return tests, broken, err
}

// Sketch turns a snapshot into a sketch of a world. It leaves out the pods that have no
// address of their own: those in the node's network, and those that have ended.
func Sketch(snap *filesource.Snapshot, cluster string) simulate.Sketch {
	s := simulate.Sketch{Cluster: cluster, Namespaces: map[string]map[string]string{}}
	s.Services, s.Ingresses = snap.References.Services, snap.Ingresses
	for name, n := range snap.Namespaces {
		s.Namespaces[name] = n.Labels
	}
	for _, key := range snap.PodOrder {
		if snap.Pods[key].OwnsAddresses() {
			s.Pods = append(s.Pods, Pod(snap, key))
		}
	}
	for _, h := range snap.Hosts() {
		node := ""
		if snap.Nodes[h.Name] != nil {
			node = h.Name
		}
		if h.Local {
			h.Name = simulate.NodeName
		}
		s.Hosts = append(s.Hosts, simulate.SketchedHost{Host: simulate.Host{Name: h.Name, Addrs: h.Addrs, Labels: h.Labels, Node: node}})
	}
	for _, id := range slices.Sorted(maps.Keys(snap.Policies)) {
		s.Policies = append(s.Policies, snap.Policies[id]...)
	}
	return s
}

// Pod converts a pod of the snapshot to one of a sketch.
func Pod(snap *filesource.Snapshot, key string) simulate.SketchedPod {
	p := snap.Pods[key]
	pod := simulate.SketchedPod{Namespace: p.Namespace, Name: p.Name, ServiceAccount: p.ServiceAccount, Labels: p.Labels.Map(), Addrs: p.IPs, Node: p.Node}
	for _, port := range snap.Ports[key] {
		pod.Ports = append(pod.Ports, simulate.Port{Name: port.Name, Proto: port.Proto, Port: port.Port})
	}
	return pod
}
