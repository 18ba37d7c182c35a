package recording

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// PolicyFiles are judged as if they were applied.
type PolicyFiles struct {
	Paths     []string               // files and folders; "-" is Stdin
	Namespace workspace.Flag[string] // of the objects that name none; empty: as with kubectl apply
	Stdin     io.Reader
	Warn      func(...source.Problem)
}

// DefaultNamespace returns where kubectl apply would put an object that names none. cluster may be nil.
func (f PolicyFiles) DefaultNamespace(cluster *livecluster.Cluster) (workspace.Flag[string], error) {
	namespace := f.Namespace
	if namespace.Value == "" && cluster != nil {
		kube, err := kubeclient.New(cluster.Options)
		if err != nil {
			return namespace, err
		}
		namespace.Value = kube.Namespace
	}

	namespace.Value = cmp.Or(namespace.Value, "default")
	return namespace, nil
}

// readOptions returns the options with which objects are read as the agents would read them.
func (a Agents) readOptions(config *gen.Config, files PolicyFiles) (workspace.Options, error) {
	mode, err := policytypes.ParseMode(string(config.PolicyMode))
	if err != nil {
		return workspace.Options{}, fmt.Errorf("the agent's settings: %w", err)
	}

	namespace, err := files.DefaultNamespace(a.Cluster)
	if err != nil {
		return workspace.Options{}, err
	}

	return workspace.Options{
		Namespace:   namespace,
		ClusterName: workspace.Flag[string]{Value: config.ClusterName, Given: true},
		IngressPods: config.IngressPods,
		Enforcement: mode,
		Streams:     &workspace.Streams{Stdin: files.Stdin},
		Warn:        files.Warn,
	}, nil
}

const calicoDoesNotCount = "Calico's own policies are not judged here, because Weir does not enforce them; Calico may deny more"

// fillPolicies gives a request the policies of readApplied.
func fillPolicies(request *denials.Request, options workspace.Options, files ...string) error {
	after, err := readApplied(options, files...)
	if err == nil {
		after.fill(request)
	}
	return err
}

// applied is the cluster of some options as it is after files are applied.
type applied struct {
	policies simulate.Sketch
	written  []k8s.Object // the same policies, with their annotations
	side     *workspace.Side
}

// fill gives a request the policies.
func (a applied) fill(request *denials.Request) {
	request.Policies = a.policies
	request.Options.Layout.Existing = a.written
}

// release returns an inventory with the workloads, routes and monitors of the files. cluster may be nil.
func (a applied) release(cluster *inventory.Inventory) (*inventory.Inventory, error) {
	documents, err := a.side.Documents()
	if err != nil {
		return nil, err
	}

	release, unread := cluster.With(documents)
	if unread != nil {
		a.side.Warn(source.Problem{Warning: true, Text: "the calls of these objects are not judged: " + unread.Error()})
	}
	return release, nil
}

func readApplied(options workspace.Options, files ...string) (applied, error) {
	side, err := workspace.Open(options, files...)
	if err != nil {
		return applied{}, err
	}
	f, err := side.ReadComplete()
	if err != nil {
		return applied{}, err
	}

	enforced := f.WithoutCalico()
	if len(enforced.Sketch.Policies) < len(f.Sketch.Policies) {
		side.Warn(source.Problem{File: f.Path, Warning: true, Text: calicoDoesNotCount})
	}

	// The emergency switch and the policy of weir policy learn will soon be gone.
	sketch := enforced.Sketch
	sketch.Policies = slices.DeleteFunc(allowall.Without(sketch.Policies), func(p *policytypes.Policy) bool { return !p.Expires.IsZero() })

	written := slices.DeleteFunc(f.Policies(), func(o k8s.Object) bool { return allowall.Is(o.Resource) })
	return applied{sketch, written, side}, nil
}

// clusterInForce reads the objects of a cluster, and also returns their text.
// The policies of other plugins stay as they are, so they do not count.
func clusterInForce(ctx context.Context, live *livecluster.Cluster) (*workspace.Cluster, []byte, error) {
	objects, err := live.Objects(ctx)
	if err != nil {
		return nil, nil, err
	}

	for i, u := range objects.Unread {
		if u.Policy && !u.Foreign {
			return nil, nil, fmt.Errorf("read the cluster's policies: %s", u)
		}
		objects.Unread[i].Policy = false
	}

	cluster, err := objects.AsCluster(nil, nil)
	if err != nil {
		return nil, nil, err
	}

	all := cluster.Objects.Documents
	if i := slices.IndexFunc(all, func(d k8s.Document) bool { return d.IsCalico() && strings.HasSuffix(d.Kind, "Policy") }); i >= 0 {
		cluster.Objects.Gaps = append(cluster.Objects.Gaps, source.Problem{File: all[i].File, Warning: true, Text: calicoDoesNotCount})
	}
	cluster.Objects.Documents = slices.DeleteFunc(all, k8s.Document.IsCalico)
	return cluster, objects.Text, nil
}

// localAgent stands for the path of the objects that the local agent has.
const localAgent = "the agent"

// agentObjects returns the policies that the local agent has in force, and the other objects of its folder,
// to which policies may refer.
func (a Agents) agentObjects(ctx context.Context) (*workspace.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()

	others, err := a.agentObjectsButPolicies(ctx)
	if err != nil {
		return nil, err
	}
	policies, err := a.agentPolicies(ctx)
	if err != nil {
		return nil, err
	}

	objects := &folder.Rendered{Live: true, Documents: append(others, policies...)}
	return &workspace.Cluster{Name: localAgent, Objects: objects}, nil
}

func (a Agents) agentObjectsButPolicies(ctx context.Context) ([]k8s.Document, error) {
	sources, err := a.Local.Sources(ctx)
	if err != nil {
		return nil, err
	}

	var all []k8s.Document
	for _, s := range sources.Sources {
		if s.Path == "" {
			continue
		}
		if !workspace.IsFolder(s.Path) {
			return nil, fmt.Errorf("the agent has objects from %s, which this command cannot read; give --live", s.Path)
		}

		for _, file := range s.Files {
			text, _ := manifest.ReadFile(file.Path) // weir source list reports the files that cannot be read
			documents, _ := k8s.Split(text, file.Path)
			all = append(all, slices.DeleteFunc(documents, k8s.Document.IsPolicy)...)
		}
	}
	return all, nil
}

func (a Agents) agentPolicies(ctx context.Context) ([]k8s.Document, error) {
	agent := transport.NewClient(a.Server)
	defer agent.Close()

	list, err := agent.ListPolicies(ctx, &flowv1.ListPoliciesRequest{Detail: wire.AllPolicies})
	if connect.CodeOf(err) == connect.CodeResourceExhausted { // the texts do not fit into one message
		list, err = agent.ListPolicies(ctx, &flowv1.ListPoliciesRequest{})
	}
	if err != nil {
		return nil, livecluster.WithFlowsAdvice(agent, err)
	}

	var all []k8s.Document
	for _, p := range list.Policies {
		if p.Yaml == "" { // the list was too large with the texts
			if p, err = policyWithText(ctx, agent, p.Id); err != nil {
				return nil, err
			}
		}

		documents, err := documentsOfPolicy(p)
		if err != nil {
			return nil, err
		}
		all = append(all, documents...)
	}
	return all, nil
}

func policyWithText(ctx context.Context, agent *transport.Client, id string) (*flowv1.Policy, error) {
	list, err := agent.ListPolicies(ctx, &flowv1.ListPoliciesRequest{Detail: id})
	i := slices.IndexFunc(list.GetPolicies(), func(p *flowv1.Policy) bool { return p.Yaml != "" })
	if i < 0 {
		return nil, cmp.Or(err, fmt.Errorf("the agent has no text of the policy %s; see weir source list", id))
	}
	return list.Policies[i], nil
}

// documentsOfPolicy keeps the lines that the policy has in its file.
func documentsOfPolicy(p *flowv1.Policy) ([]k8s.Document, error) {
	documents, err := k8s.Split([]byte(p.Yaml), cmp.Or(p.File, localAgent))
	if err != nil {
		return nil, err
	}

	var own []k8s.Document
	for _, d := range documents {
		d.DefaultNamespace = p.Namespace
		if d.Kind == p.Kind && d.Name == p.Name {
			d.MoveDown(max(0, int(p.YamlLine)-1))
			own = append(own, d)
		}
	}
	return own, nil
}
