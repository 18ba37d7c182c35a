package folder

import (
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

// Options says how objects are read.
type Options struct {
	ClusterName string         // cluster name of the pods that policies select
	Labels      *labels.Filter // the agent's filter; nil: all labels are identity-relevant
	NodeName    string         // the Node object of this name is the local node
	IngressPods string         // see k8s.Options

	// Offline reads more than an agent: pods are derived from workloads, and tests and Calico's objects
	// are kept. Without it, files are read as an agent reads them; leave the fields after it empty then.
	Offline    bool
	MayBeEmpty bool                                 // input that is only empty files gets warnings instead of an error
	Replicas   bool                                 // derive as many pods as a workload has replicas, instead of one
	Namespace  string                               // of the objects that name none; empty: "default"
	SkipKinds  []string                             // unsupported kinds that are skipped instead of refused
	Stream     func(path string) ([]byte, error)    // returns the text of a path for which IsStream holds
	Cache      *Cache                               // nil: every text is parsed
	Render     func(path string) (*Rendered, error) // nil, or a nil result: the files of the path are read
	FileName   func(path string) string             // gives the name of a file in problems and rules; nil: its path

	streamed bool // the text comes from Stream
	rendered bool // the document comes from Render
	live     bool // and from a cluster

	charts []func() []string // of all paths; see Rendered
}

// conversion returns the options for pkg/source/objects.
func (o Options) conversion() objects.Options {
	return objects.Options{ClusterName: o.ClusterName, NodeName: o.NodeName, Labels: o.Labels, Tunnels: o.Offline, IngressPods: o.IngressPods}
}

// contents is what an agent reads in a file, and what Options.Offline adds to that.
type contents struct {
	manifest.Contents
	templates []*template
	leftOut   []LeftOut
	parents   map[ref]ref // the owners of pods and workloads
	objects   []k8s.Object
	tests     []k8s.Document
	calico    []calicoObject
}

func newContents() *contents { return &contents{Contents: *manifest.NewContents()} }

// read adds the valid objects of a text, and returns the errors of the others.
func (c *contents) read(text []byte, file string, o Options) error {
	if !o.Offline {
		return c.Read(text, file, o.conversion())
	}
	var errs []error
	err := k8s.EachDocument(text, file, func(d k8s.Document) { errs = append(errs, c.add(d, o)) })
	return errors.Join(append([]error{err}, errs...)...)
}

// add adds an object as Options.Offline reads it.
func (c *contents) add(d k8s.Document, o Options) error {
	d.DefaultNamespace = o.Namespace
	// kustomize gives its namespace to all kinds that it does not know. In a file,
	// which an agent may read, the namespace is refused.
	if clean, stray := d.WithoutStrayNamespace(); stray && o.streamed {
		c.Tolerate(d, d.Kind+"/"+d.Name, objects.Mistake(d, "metadata.namespace", "is ignored, because this kind applies to the whole cluster", "remove it before an agent reads the object"))
		d = clean
	}

	switch {
	case d.IsTest():
		c.tests = append(c.tests, d)
		return nil
	case d.IsCalico():
		return c.addCalico(d, o)
	case manifest.IsGateway(d) && slices.Contains(o.SkipKinds, d.Kind):
		c.leaveOut(LeftOut{Document: d})
		c.Skip(d, false)
		return nil
	case manifest.IsWorkload(d):
		return c.addWorkload(d, o)
	}

	decoded, err := c.AddSupported(d, o.conversion(), o.live)
	if errors.Is(err, manifest.ErrOtherKind) {
		return c.skip(d, o)
	}
	switch v := decoded.(type) {
	case k8s.Object:
		c.objects = append(c.objects, v)
	case *corev1.Pod:
		c.noteOwner(ref{"Pod", v.Namespace, v.Name}, v.OwnerReferences)
	case *corev1.Service:
		if global, _ := meshapi.Sharing(v.Annotations); global && c.Services[len(c.Services)-1].ExternalName == "" {
			c.leaveOut(LeftOut{Document: d, Harmless: true}) // the row lacks the annotations
		}
	}
	return err
}

// skip counts an object that is not read, or refuses it if skipping could hide a policy or a typing mistake.
func (c *contents) skip(d k8s.Document, o Options) error {
	known := manifest.IsHarmless(d) || meshapi.IsKnown(d)
	if o.rendered && !known { // Options.Render reports the rules of Kyverno that make policies
		known = manifest.IsHarmlessKind(d.Group(), d.Kind) && !manifest.MayDecideVerdicts(d)
	}
	harmless := known || slices.Contains(o.SkipKinds, d.Kind)
	lenient := o.rendered || manifest.Skipped{APIVersion: d.APIVersion}.IsMeshPolicy() || (d.Kind == "Endpoints" && d.Group() == "")

	if !harmless && (!lenient || manifest.MayDecideVerdicts(d)) {
		leave := "skip it with --skip-kind " + d.Kind
		if slices.Contains(k8s.Kinds(), d.Kind) {
			leave += ", which keeps the supported policies of that name"
		}
		if err := manifest.Refusal(d, leave); err != nil {
			return err
		}
	}
	if harmless || !c.addPodTemplates(d, o) {
		c.leaveOut(LeftOut{Document: d, Harmless: known})
		c.Skip(d, !harmless)
	}
	return nil
}

// skippedIn adds up the skipped objects of files, without those of a cluster.
func skippedIn(j joined) []manifest.Skipped {
	var all []manifest.Skips
	for _, e := range j.entries {
		if !e.rest {
			all = append(all, e.contents.Skipped)
		}
	}
	return manifest.SumSkipped(all)
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}
