package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/internal/clusterflows"
	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/cli/internal/workspace"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/offline/denials"
	"github.com/weirnet/weir/internal/offline/inventory"
	"github.com/weirnet/weir/internal/offline/settled"
	"github.com/weirnet/weir/internal/offline/staged"
	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/offline/suggest"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

// errPoliciesInForce means that a policy of the cluster has an effect that the check cannot tell.
var errPoliciesInForce = errors.New("correct or delete the cluster's invalid policy first, " +
	"because enforcement would isolate its pods; weir status --live names it")

// judgedRecord is all that the check learns from the history.
type judgedRecord struct {
	staged.Result
	settled settled.Report
}

// judgeRecorded judges the history by the policies in force and those of the files.
func (a *app) judgeRecorded(c *cobra.Command, q *disruptionQuery) (judgedRecord, error) {
	options, err := q.agentOptions(c)
	if err != nil {
		return judgedRecord{}, err
	}
	check, err := a.readPoliciesOfCheck(c.Context(), q, options)
	if err != nil {
		return judgedRecord{}, err
	}
	if check.Record, err = q.ask(c.Context(), a); err != nil {
		return judgedRecord{}, err
	}

	result, err := runOnAllNodes(check)
	if err != nil {
		return judgedRecord{}, err
	}
	result.Warnings = append(result.Warnings, denials.Summary(result.Denied, recordSource(true, q.cluster))...)

	// This is advice, so its failure does not hide the verdicts.
	report, err := settled.Judge(check.Record, result.Connections, check.Cluster, suggest.Options{DNS: true, Namespace: q.namespace})
	if err != nil {
		result.Warnings = append(result.Warnings, err.Error())
	}
	return judgedRecord{result, report}, nil
}

// readPoliciesOfCheck returns a check that lacks only its record.
func (a *app) readPoliciesOfCheck(ctx context.Context, q *disruptionQuery, options workspace.Options) (check staged.Check, err error) {
	if err := workspace.RefuseEmpty(q.files...); err != nil {
		return check, err
	}

	check = staged.Check{Namespace: q.namespace, SkipOpen: q.files == nil && q.chained.Load()}
	if q.cluster {
		var objects []byte
		if options.Cluster, objects, err = clusterInForce(ctx, &q.live); err == nil {
			check.Cluster, check.Unread, err = q.live.cluster().InventoryOf(ctx, objects)
		}
	} else {
		options.Cluster, err = a.agentObjects(ctx)
	}
	if err != nil {
		return check, err
	}

	if check.InForce, err = readApplied(options); err != nil {
		return check, errors.Join(errPoliciesInForce, err)
	}
	check.Staged = check.InForce
	if q.files != nil {
		check.Staged, err = readApplied(options, q.files...)
	}
	return check, err
}

// runOnAllNodes refuses a record that lacks a node.
func runOnAllNodes(check staged.Check) (staged.Result, error) {
	for _, n := range check.Record.Nodes {
		if n.Problem != "" && len(n.Watched)+len(n.Modes) == 0 {
			return staged.Result{}, fmt.Errorf("the connections of node %s are missing: %s", n.Node, n.Problem)
		}
	}

	result, err := check.Run()
	result.Warnings = append(result.Warnings, unseenStarts(check.Cluster, check.Record, check.Namespace)...)
	return result, err
}

// agentOptions returns the options with which objects are read as the agents would read them.
func (q *disruptionQuery) agentOptions(c *cobra.Command) (workspace.Options, error) {
	config := q.config.Load()
	mode, err := policytypes.ParseMode(string(config.PolicyMode))
	if err != nil {
		return workspace.Options{}, fmt.Errorf("the agent's settings: %w", err)
	}

	// An object without a namespace goes where kubectl apply would put it.
	namespace := "default"
	if q.cluster {
		kube, err := kubeclient.New(q.live.options)
		if err != nil {
			return workspace.Options{}, err
		}
		namespace = kube.Namespace
	}

	var printer warningPrinter
	return workspace.Options{
		Namespace:   workspace.Flag[string]{Value: cmp.Or(q.namespace, namespace), Given: c.Flags().Changed("namespace")},
		ClusterName: workspace.Flag[string]{Value: config.ClusterName, Given: true},
		IngressPods: config.IngressPods,
		Enforcement: mode,
		Streams:     &workspace.Streams{Stdin: c.InOrStdin()},
		Warn:        func(warnings ...source.Problem) { printer.print(c, warnings) },
	}, nil
}

const calicoDoesNotCount = "Calico's policies do not count here, because Weir does not enforce them"

// readApplied returns the cluster of the options as it is after the files are applied.
func readApplied(options workspace.Options, files ...string) (simulate.Sketch, error) {
	side, err := workspace.Open(options, files...)
	if err != nil {
		return simulate.Sketch{}, err
	}
	f, err := side.ReadComplete()
	if err != nil {
		return simulate.Sketch{}, err
	}

	enforced := f.WithoutCalico()
	if len(enforced.Sketch.Policies) < len(f.Sketch.Policies) {
		side.Warn(source.Problem{File: f.Path, Warning: true, Text: calicoDoesNotCount})
	}
	return enforced.Sketch, nil
}

// unseenStarts compares the clocks of the API server and the nodes, which is good enough for a warning.
func unseenStarts(cluster *inventory.Inventory, record *history.Record, namespace string) []string {
	begin := record.Summary(namespace).From
	return cluster.UnseenStarts(namespace, func(pod inventory.Pod) bool { return pod.CreationTimestamp.After(begin) })
}

// clusterInForce reads the objects of a cluster, and also returns their text.
// The policies of other plugins stay as they are, so they do not count.
func clusterInForce(ctx context.Context, live *liveCluster) (*workspace.Cluster, []byte, error) {
	objects, err := live.cluster().Objects(ctx)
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
func (a *app) agentObjects(ctx context.Context) (*workspace.Cluster, error) {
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

	objects := &filesource.Rendered{Live: true, Documents: append(others, policies...)}
	return &workspace.Cluster{Name: localAgent, Objects: objects}, nil
}

func (a *app) agentObjectsButPolicies(ctx context.Context) ([]k8s.Document, error) {
	sources, err := a.agent().Sources(ctx)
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
			text, _ := filesource.ReadFile(file.Path) // weir source list reports the files that cannot be read
			documents, _ := k8s.Split(text, file.Path)
			all = append(all, slices.DeleteFunc(documents, k8s.Document.IsPolicy)...)
		}
	}
	return all, nil
}

func (a *app) agentPolicies(ctx context.Context) ([]k8s.Document, error) {
	agent, err := flowServer{}.client(a.socket)
	if err != nil {
		return nil, err
	}
	defer agent.Close()

	list, err := agent.ListPolicies(ctx, &flowv1.ListPoliciesRequest{})
	if err != nil {
		return nil, clusterflows.WithAdvice(agent, err)
	}

	var all []k8s.Document
	for _, p := range list.Policies {
		detailed, err := agent.ListPolicies(ctx, &flowv1.ListPoliciesRequest{Detail: p.Id})
		i := slices.IndexFunc(detailed.GetPolicies(), func(p *flowv1.Policy) bool { return p.Yaml != "" })
		if i < 0 {
			return nil, cmp.Or(err, fmt.Errorf("the agent has no text of the policy %s; see weir source list", p.Id))
		}

		documents, err := documentsOfPolicy(detailed.Policies[i])
		if err != nil {
			return nil, err
		}
		all = append(all, documents...)
	}
	return all, nil
}

// documentsOfPolicy keeps the lines that the policy has in its file.
func documentsOfPolicy(p *flowv1.Policy) ([]k8s.Document, error) {
	linesBefore := strings.Repeat("\n", max(0, int(p.YamlLine)-1))
	documents, err := k8s.Split([]byte(linesBefore+p.Yaml), cmp.Or(p.File, localAgent))
	if err != nil {
		return nil, err
	}

	var own []k8s.Document
	for _, d := range documents {
		d.DefaultNamespace = p.Namespace
		if d.Kind == p.Kind && d.Name == p.Name {
			own = append(own, d)
		}
	}
	return own, nil
}
