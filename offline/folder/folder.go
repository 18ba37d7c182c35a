package folder

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// Folder is what was read.
type Folder struct {
	Path   string
	Sketch simulate.Sketch
	Tests  []*testfile.File
	Broken []Broken         // tests that cannot be read
	Unread []source.Problem // objects, files and subfolders that were left out
	// Gaps tells what was left out of a repository or a cluster. Unless it is a warning, that may hold a policy.
	Gaps    []source.Problem
	Skipped []manifest.Skipped
	LeftOut []LeftOut
	Partial bool // pods may be missing
	// RemoteReleases holds the NAMESPACE/NAME of each release of Flux or Argo CD whose pods are missing.
	RemoteReleases []string
	// HasAllObjectsOf reports whether nothing that is remote or has failed deploys into a namespace; nil: that is not known.
	HasAllObjectsOf func(namespace string) bool
	// FurtherNetworks holds the pods that ask Multus for a network, by NAMESPACE/NAME.
	FurtherNetworks map[string]source.Problem
	// Peers holds the other clusters of a mesh as they were read, in the order of Sketch.Peers.
	Peers []*Folder

	references  *k8s.References // with which its policies were translated
	ingressPods string          // likewise
	objects     []k8s.Object    // its policies before that
}

// Policies returns the folder's policies as they were written.
func (f *Folder) Policies() []k8s.Object { return slices.Clone(f.objects) }

// Broken is a test that cannot be read.
type Broken struct {
	Path string
	Err  error
}

// Read reads a folder, a file or Stdin, together with the paths in more.
func Read(path string, o Options, mode policytypes.Mode, more ...string) (*Folder, error) {
	return read(append([]string{path}, more...), o, mode, func(string) bool { return true })
}

// ReadTests does the same as Read. But if path is a file, it reads the folder that holds
// the file, and only the tests of that file.
func ReadTests(path string, o Options, mode policytypes.Mode, more ...string) (*Folder, error) {
	if IsStream(path) || isFolder(path) {
		return Read(path, o, mode, more...)
	}
	name := path
	if o.FileName != nil {
		name = o.FileName(path)
	}
	if render := o.Render; render != nil { // the file is a part of its folder
		o.Render = func(p string) (*Rendered, error) {
			if p == path {
				return nil, nil
			}
			return render(p)
		}
	}
	return read(append([]string{filepath.Dir(path), path}, more...), o, mode, func(file string) bool { return filepath.Clean(file) == filepath.Clean(name) })
}

// read reads paths together, and the tests of the files that are wanted.
func read(paths []string, o Options, mode policytypes.Mode, wanted func(file string) bool) (*Folder, error) {
	o.Offline = true
	snap, problems, err := Load(paths, o)
	if err != nil {
		return nil, err
	}
	f := &Folder{Path: paths[0], Unread: snap.Unread, references: snap.References, ingressPods: o.IngressPods, objects: snap.Objects, Gaps: slices.Clone(snap.Gaps), Skipped: snap.Skipped, Partial: snap.Partial}
	f.LeftOut = snap.LeftOut
	f.FurtherNetworks = furtherNetworks(snap)
	if o.FileName != nil {
		f.Path = o.FileName(f.Path)
	}
	if f.Path == Stdin {
		f.Path = "the standard input"
	}
	for _, d := range snap.Tests {
		if !wanted(d.File) {
			continue
		}
		if t, err := testfile.Read(d); err != nil {
			f.Broken = append(f.Broken, Broken{d.File, err})
		} else {
			f.Tests = append(f.Tests, t)
		}
	}
	var errs []error
	isElsewhere := false // than the first of several paths
	for _, p := range source.Errors(problems) {
		// A wrong file of tests is a failed test, unless policies are lost with it.
		isTest, _ := filepath.Match("*_test.y*ml", filepath.Base(p.File))
		if isTest && wanted(p.File) && !slices.ContainsFunc(snap.Objects, func(o k8s.Object) bool { return o.File == p.File }) {
			f.Broken = append(f.Broken, Broken{p.File, errors.New(p.String())})
			f.Unread = append(f.Unread, p)
		} else if slices.Contains(snap.Refused, p) {
			p.Parts = p.Parts.Or(p.Text)
			if p.Field != "" {
				p.Parts.Cause = p.Field + ": " + p.Parts.Cause
			}
			p.Field, p.Text = "", "not read: "+p.Parts.String()
			f.Gaps = append(f.Gaps, p)
		} else {
			errs = append(errs, errors.New(p.String()))
			isElsewhere = isElsewhere || !strings.HasPrefix(filepath.Clean(p.File), filepath.Clean(f.Path))
		}
	}
	slices.SortStableFunc(f.Broken, func(a, b Broken) int { return strings.Compare(a.Path, b.Path) })
	if err := errors.Join(errs...); err != nil {
		name := f.Path
		if name == "." {
			name = "the current folder (no folder was given)"
		} else if isElsewhere {
			name = "the given files"
		}
		return nil, fmt.Errorf("correct these problems in %s first:\n%w", name, err)
	}
	f.Sketch = Sketch(snap, o.ClusterName)
	f.Sketch.Mode, f.Sketch.Filter, f.Sketch.Node = mode, o.Labels, o.NodeName
	addOthers(&f.Sketch, snap)
	f.Sketch.Workloads = workloadsOf(snap)
	for _, path := range slices.Compact(paths) {
		if !isFolder(path) {
			continue
		}
		hosts, err := Outside(filepath.Join(path, "lab", "outside.yaml"))
		if err != nil {
			return nil, err
		}
		f.Sketch.Hosts = append(hosts, f.Sketch.Hosts...)
	}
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

// Sketch turns a snapshot into a sketch of a world. It leaves out the pods that have no
// address of their own: those in the node's network, and those that have ended.
func Sketch(snap *Snapshot, cluster string) simulate.Sketch {
	s := simulate.Sketch{Cluster: cluster, Namespaces: map[string]map[string]string{}}
	s.Services, s.Ingresses = snap.References.Services, snap.Ingresses
	s.Setup = snap.Setup
	for name, n := range snap.Namespaces {
		s.Namespaces[name] = n.Labels
	}
	s.Pods = slices.Grow(s.Pods, len(snap.PodOrder))
	for _, key := range snap.PodOrder {
		if snap.Pods[key].OwnsAddresses() {
			s.Pods = append(s.Pods, Pod(snap, key))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(snap.Nodes)) {
		for _, prefix := range snap.Nodes[name].PodCIDRs {
			s.PodRanges = append(s.PodRanges, simulate.PodRange{Node: name, Prefix: prefix})
		}
	}
	s.APIServers = snap.APIServerNodes()
	for _, h := range snap.Hosts() {
		node := ""
		if snap.Nodes[h.Name] != nil {
			node = h.Name
		}
		if h.Local {
			h.Name = simulate.NodeName
		}
		s.Hosts = append(s.Hosts, simulate.SketchedHost{Host: simulate.Host{Name: h.Name, Addrs: h.Addrs, Labels: h.Labels, Node: node, Subject: h.Subject}})
	}
	for _, id := range slices.Sorted(maps.Keys(snap.Policies)) {
		s.Policies = append(s.Policies, snap.Policies[id]...)
	}
	addMesh(&s, snap.LeftOut)
	return s
}

// Pod converts a pod of the snapshot to one of a sketch.
func Pod(snap *Snapshot, key string) simulate.SketchedPod {
	p := snap.Pods[key]
	pod := simulate.SketchedPod{Namespace: p.Namespace, Name: p.Name, ServiceAccount: p.ServiceAccount, Labels: p.Labels.Map(), Addrs: p.IPs, Node: p.Node,
		Replicas: snap.Owners[key].Derived}
	for _, port := range snap.Ports[key] {
		pod.Ports = append(pod.Ports, simulate.Port{Name: port.Name, Proto: port.Proto, Port: port.Port})
	}
	return pod
}
