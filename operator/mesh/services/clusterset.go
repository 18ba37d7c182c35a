package services

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

const (
	mcsPath = "/apis/" + mcs.GroupName + "/v1beta1"

	// searchEvery is the time between two requests for the ServiceExports, while they cannot be listed.
	searchEvery = 10 * time.Second
)

// clusterSet watches the kinds of the Multi-Cluster Services API while the operator can list them.
type clusterSet struct {
	start  func() *mcsWatches
	list   func(context.Context) error
	log    *slog.Logger
	starts int

	watches *mcsWatches // nil: they are stopped

	// The last search.
	searched time.Time
	answer   error
	absent   bool // the one before it has not found the CRDs either; a server that starts may lack them for a moment
}

type mcsWatches struct {
	exports    *watched[mcs.ServiceExport]
	imports    *watched[mcs.ServiceImport]
	namespaces *watched[corev1.Namespace]
	stop       context.CancelFunc
}

func (w *mcsWatches) failed() bool {
	_, err := w.exports.All()
	return err != nil
}

func newClusterSet(ctx context.Context, group *sync.WaitGroup, client *k8s.Client, log *slog.Logger) *clusterSet {
	start := func() *mcsWatches {
		ctx, stop := context.WithCancel(ctx)
		return &mcsWatches{
			exports:    watch[mcs.ServiceExport](ctx, group, client, mcsPath, mcs.ServiceExportPluralName),
			imports:    watch[mcs.ServiceImport](ctx, group, client, mcsPath, mcs.ServiceImportPluralName),
			namespaces: watch[corev1.Namespace](ctx, group, client, "/api/v1", "namespaces"),
			stop:       stop,
		}
	}

	// Discovery needs no rights. A server would forbid the list of a kind that it does not have.
	list := func(ctx context.Context) error {
		if _, err := k8s.At[metav1.PartialObjectMetadata](client, "/apis/"+mcs.GroupName).Get(ctx, "v1beta1"); err != nil {
			return err
		}
		_, err := k8s.Metadata(client, mcsPath+"/"+mcs.ServiceExportPluralName).List(ctx)
		return err
	}
	return &clusterSet{start: start, list: list, log: log}
}

// revision starts or stops the watches, and returns a text that changes with the objects. It is not known whether
// there are any before the first lists, or without the rights.
func (c *clusterSet) revision(ctx context.Context) (revision string, known bool) {
	if c.watches != nil && c.watches.failed() {
		c.watches.stop()
		c.watches = nil
	}
	if c.watches == nil && time.Since(c.searched) >= searchEvery {
		c.search(ctx)
	}

	w := c.watches
	if w == nil {
		return "absent", c.absent
	}
	if awaitLists(ctx, w.exports, w.imports, w.namespaces) != nil {
		return "", false
	}
	return fmt.Sprintln(c.starts, w.exports.Revision(), w.imports.Revision(), w.namespaces.Revision()), true
}

func (c *clusterSet) search(ctx context.Context) {
	err := c.list(ctx)
	if err != nil && !k8s.NotFound(err) && fmt.Sprint(err) != fmt.Sprint(c.answer) {
		c.log.Warn("ServiceExports have no effect; apply the output of weir mesh mcs, unless another controller serves them", "error", err)
	}
	c.absent = k8s.NotFound(err) && k8s.NotFound(c.answer)
	c.answer = err
	c.searched = time.Now()

	if err == nil {
		c.watches = c.start()
		c.starts++
	}
}

func (c *clusterSet) addTo(local *Local) error {
	if c.watches == nil {
		return nil
	}

	exports, errExports := c.watches.exports.all()
	imports, errImports := c.watches.imports.all()
	namespaces, errNamespaces := c.watches.namespaces.all()
	local.Exports = exports
	local.Imports = imports
	local.Namespaces = map[string]bool{}
	for _, n := range namespaces {
		local.Namespaces[n.Name] = n.DeletionTimestamp == nil
		if n.Name == mesh.NamesNamespace {
			local.JoinedNames = mesh.ParseNames(n.Annotations[mesh.NamesAnnotation])
		}
	}
	return errors.Join(errExports, errImports, errNamespaces)
}

// write writes the ServiceImports and the statuses. That of a new or changed import follows in the next round.
func (c *clusterSet) write(ctx context.Context, w *writer, local Local, plan Plan) {
	if c.watches == nil {
		return
	}
	reconcile(ctx, w, c.watches.imports, local.Imports, plan.Imports, updatedImport)

	wanted := map[Key]mcs.ServiceImportStatus{}
	for _, o := range plan.Imports {
		wanted[KeyOf(o)] = o.Status
	}
	each(w, local.Imports, func(o *mcs.ServiceImport) error {
		status, ok := wanted[KeyOf(o)]
		status.Conditions = updatedConditions(o.Status.Conditions, status.Conditions, o.Generation)
		if !ok || o.Labels[servicemark.Label] == "" || equality.Semantic.DeepEqual(status, o.Status) {
			return nil
		}
		_, err := c.watches.imports.beside(o).Patch(ctx, *o, "status", status)
		return err
	})

	each(w, local.Exports, func(o *mcs.ServiceExport) error {
		conditions := updatedConditions(o.Status.Conditions, plan.Conditions[KeyOf(o)], o.Generation)
		if equality.Semantic.DeepEqual(conditions, o.Status.Conditions) {
			return nil
		}
		_, err := c.watches.exports.beside(o).Patch(ctx, *o, "status", mcs.ServiceExportStatus{Conditions: conditions})
		return err
	})
}

// updatedImport replaces all labels and annotations, because those that are no longer exported must go.
func updatedImport(o mcs.ServiceImport, wanted *mcs.ServiceImport) mcs.ServiceImport {
	o.Labels = wanted.Labels
	o.Annotations = wanted.Annotations
	o.OwnerReferences = wanted.OwnerReferences
	o.Spec = wanted.Spec
	return o
}

// updatedConditions returns the wanted conditions. Those whose status is unchanged keep their time.
func updatedConditions(present, wanted []metav1.Condition, generation int64) []metav1.Condition {
	out := slices.DeleteFunc(slices.Clone(present), func(c metav1.Condition) bool { return meta.FindStatusCondition(wanted, c.Type) == nil })
	for _, c := range wanted {
		c.ObservedGeneration = generation
		meta.SetStatusCondition(&out, c)
	}
	return out
}
