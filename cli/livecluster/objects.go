package livecluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/checks"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// Objects are the objects of a cluster that decide verdicts.
type Objects struct {
	Name   string // for messages
	Text   []byte // YAML documents
	Unread []kubeclient.Unread

	ContextNamespace string // where kubectl apply puts an object that names none
}

// Objects reads a cluster, which needs no Weir.
func (c *Cluster) Objects(ctx context.Context) (Objects, error) {
	kube, err := kubeclient.New(c.Options)
	if err != nil {
		return Objects{}, err
	}
	text, unread, err := kube.Objects(ctx)
	if err != nil {
		return Objects{}, fmt.Errorf("read the cluster: %w", err)
	}
	return Objects{Name: "cluster " + kube.Context, Text: text, Unread: unread, ContextNamespace: kube.Namespace}, nil
}

// Engine returns the plugin that enforces NetworkPolicies beside Weir.
func (c *Cluster) Engine(ctx context.Context) (otherengine.Engine, error) {
	kube, err := kubeclient.New(c.Options)
	if err != nil {
		return otherengine.Engine{}, err
	}
	return checks.FindEngine(ctx, kube)
}

// WithConfiguration returns a cluster whose objects and inventory also show the calls that are configured.
func (c *Cluster) WithConfiguration() *Cluster {
	with := *c
	with.Options.Configuration = true
	return &with
}

// Inventory reads the objects, webhooks and APIServices of a cluster. The warnings name what could not be listed.
func (c *Cluster) Inventory(ctx context.Context) (cluster *inventory.Inventory, warnings []string, err error) {
	kube, err := kubeclient.New(c.Options)
	if err != nil {
		return nil, nil, err
	}

	objects, unread, err := kube.Objects(ctx)
	warnings = mayBeUnknown("selectors, probes, public ports, CronJobs or existing policies", unread, err)

	cluster, more, err := c.InventoryOf(ctx, objects)
	return cluster, append(warnings, more...), err
}

// InventoryOf is Inventory for a caller that has read the objects already.
func (c *Cluster) InventoryOf(ctx context.Context, objects []byte) (cluster *inventory.Inventory, warnings []string, err error) {
	kube, err := kubeclient.New(c.Options)
	if err != nil {
		return nil, nil, err
	}

	callers, unread, err := kube.APICallers(ctx)
	warnings = mayBeUnknown("the ports of webhooks and APIServices", unread, err)

	var configuration []byte
	if c.Options.Configuration {
		configuration, unread, err = kube.Configuration(ctx)
		warnings = append(warnings, mayBeUnknown("configured calls", unread, err)...)
	}

	cluster, err = inventory.Read(slices.Concat(objects, callers, configuration))
	return cluster, warnings, cmp.Or(ctx.Err(), err)
}

// mayBeUnknown returns the warnings about lists that failed.
func mayBeUnknown(subject string, unread []kubeclient.Unread, err error) (warnings []string) {
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("%s may be unknown: %v", subject, err))
	}

	var problems []string
	for _, u := range unread {
		if !u.Foreign {
			problems = append(problems, u.String())
		}
	}
	if problems != nil {
		warnings = append(warnings, subject+" may be unknown: "+strings.Join(problems, "; "))
	}
	return warnings
}

// AsCluster returns the objects as the input of a workspace, without the policies that exclude names.
// A kind of policy that was not read is a gap, unless it is in skipKinds.
func (o Objects) AsCluster(exclude, skipKinds []string) (*workspace.Cluster, error) {
	documents, err := repo.WithoutLines(o.Text, workspace.PrintableName(o.Name))
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", o.Name, err)
	}
	documents = slices.DeleteFunc(documents, func(d k8s.Document) bool {
		return (d.IsPolicy() || d.IsCalico()) && slices.Contains(exclude, strings.TrimPrefix(d.Namespace+"/"+d.Name, "/"))
	})

	objects := &folder.Rendered{Live: true, Documents: documents}
	for _, u := range o.Unread {
		gap := source.Problem{File: o.Name, Text: u.String(), Warning: !u.Policy || slices.Contains(skipKinds, u.Kind)}
		if !gap.Warning {
			gap.Parts = diagnosis.Of(diagnosis.Wrap(u.Resource, u.Err))
			gap.Parts.LastResort = "to go on without them, give --skip-kind " + u.Kind
			gap.Text = gap.Parts.String()
		}
		objects.Gaps = append(objects.Gaps, gap)
		if !u.Policy && !u.Foreign && u.Kind != egress.Kind {
			objects.Partial = true
		}
	}
	return &workspace.Cluster{Name: o.Name, Objects: objects}, nil
}
