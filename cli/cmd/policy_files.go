package cmd

import (
	"slices"

	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/offline/lint"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// policyPathHelp says how commands that read files without an agent read a PATH.
const policyPathHelp = "PATH is a file, a folder, or - for the standard input. A folder is read as the agent reads it, with its subfolders, except\n" +
	"hidden ones, links to folders, and folders with a kustomization.yaml or Chart.yaml."

// clusterName is the name of the cluster if no agent gives one.
const clusterName = "default"

// fileSet is files that are read together, as the agent would read them.
type fileSet struct {
	path  string // the folder, or the first file
	files []string
	given []string // the folder, or the files
}

// fileSets finds the YAML files of the paths: the files given are one set,
// and each folder is one.
func fileSets(paths []string) ([]fileSet, error) {
	var single fileSet
	var out []fileSet
	for _, p := range paths {
		if p == filesource.Stdin {
			single.files = append(single.files, p)
			continue
		}
		info, err := filesource.Stat(p)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			single.files = append(single.files, p)
			continue
		}
		files, err := filesource.Files(p)
		if err != nil {
			return nil, err
		}
		out = append(out, fileSet{p, files, []string{p}})
	}
	if len(single.files) > 0 {
		single.path, single.given = single.files[0], single.files
		out = append(out, single)
	}
	return out, nil
}

// lintWorld turns a snapshot of files into the pods, namespaces and nodes that lint
// knows.
func lintWorld(s *filesource.Snapshot) lint.World {
	var w lint.World
	sketch := folder.Sketch(s, clusterName)
	sketch.Filter = sketch.IdentityFilter()
	for _, p := range sketch.Pods {
		w.Pods = append(w.Pods, sketch.Pod(p))
	}
	named := map[string]bool{} // namespaces of pods, without an object of their own
	for _, key := range s.PodOrder {
		p := s.Pods[key]
		if s.Namespaces[p.Namespace] == nil && !named[p.Namespace] {
			named[p.Namespace] = true
			at := s.Places[key]
			w.Namespaces = append(w.Namespaces, lint.Namespace{Name: p.Namespace, Implied: true, File: at.File, Line: at.Line})
		}
		if p.HostNetwork {
			w.HostPods = append(w.HostPods, sketch.Pod(folder.Pod(s, key)))
		}
	}
	for _, n := range s.Namespaces {
		w.Namespaces = append(w.Namespaces, lint.Namespace{Name: n.Name, Labels: n.Labels})
	}
	slices.SortFunc(w.Namespaces, func(a, b lint.Namespace) int { return slices.Compare([]string{a.Name}, []string{b.Name}) })
	for _, h := range s.Hosts() {
		w.Nodes = append(w.Nodes, simulate.Host{Name: "node " + h.Name, Addrs: h.Addrs, Labels: h.Labels, Subject: h.Subject})
	}
	return w
}

// lintSet lints the files of one set.
func lintSet(in *input, set fileSet) (found []lint.Finding, leftOut []string, policies, pods int, err error) {
	defer collectLess()()
	snap, problems, err := in.load(set.given)
	if err != nil {
		return nil, nil, 0, 0, err
	}
	in.tell(snap.Unread)
	objects := snap.Objects
	// Objects that filesource refuses are reported once, as its problems. Of its warnings
	// only those about ignored fields are taken over: lint finds the others itself.
	o := k8s.Options{ClusterName: clusterName, References: snap.References}
	for _, p := range problems {
		if !p.Warning {
			found = append(found, lint.Problem(p.File, p.Line, p.Field, p.Text))
		} else if p.NotTaken {
			found = append(found, lint.Unheeded(p.File, p.Line, p.Field, p.Text))
		}
	}
	more, leftOut := lint.Check(objects, lintWorld(snap), o)
	found = append(found, slices.DeleteFunc(more, func(f lint.Finding) bool { return f.Code.Severity() == lint.Error })...)
	slices.SortStableFunc(found, lint.Compare)
	return found, leftOut, len(objects), len(snap.Pods), nil
}
