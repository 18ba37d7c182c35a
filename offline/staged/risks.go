package staged

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Risks warns of what the staged policies may cut although no recorded connection shows it. It does not need InForce.
func (q Check) Risks(recorded []*traffic.Connection) (warnings.List, error) {
	denied, err := q.deniedCalls(recorded)
	list, errOthers := q.risksBeside(denied, recorded)
	return list, cmp.Or(err, errOthers)
}

// risksBeside is Risks for a caller that has the denied calls already.
func (q Check) risksBeside(denied []inventory.Call, recorded []*traffic.Connection) (list warnings.List, err error) {
	for _, call := range denied {
		list = append(list, WarningOf(call))
	}

	asNodes, err := q.clientsAsNodes(recorded)
	unseen := slices.Concat(
		q.Cluster.Unseen(recorded, q.Namespace),
		q.Cluster.UnseenStarts(recorded, q.Namespace, q.Record.Summary(q.Namespace).From, q.StartedAt),
	)
	return slices.Concat(list, asNodes, q.missingNamespaces(), q.forCoarseNamespaces(unseen)), err
}

func (q Check) covers(namespace string) bool { return q.Namespace == "" || q.Namespace == namespace }

func (q Check) missingNamespaces() (list warnings.List) {
	for _, p := range q.Staged.Policies {
		namespace := p.Resource.Namespace
		_, isCreated := q.Staged.Namespaces[namespace]
		isMissing := q.Cluster.LacksNamespace(namespace) && q.release().LacksNamespace(namespace)
		if namespace != "" && q.covers(namespace) && isMissing && !isCreated {
			list.Add(warnings.MissingNamespace, namespace)
		}
	}
	return list
}

// maxUnnamed is the number of addresses that a warning lists for one client.
const maxUnnamed = 32

const rolloutTime = time.Minute

// UnnamedAddresses warns of the outside hosts that pods have reached without a lookup that was seen.
func (q Check) UnnamedAddresses(recorded []*traffic.Connection) (list warnings.List) {
	type clientPort struct {
		history.Workload
		port uint16
	}
	newestName := map[clientPort]time.Time{}
	for _, c := range recorded {
		if at := (clientPort{c.Client(), c.Port}); len(c.To.Names) > 0 && c.First.After(newestName[at]) {
			newestName[at] = c.First
		}
	}

	isCoarse := q.coarseness()
	byClient := map[string]map[string]bool{}
	for _, c := range recorded {
		// A resolver, a Service's backend and an address of the link are meant to be called by address.
		isFixed := c.Port == 53 || c.ViaService || c.To.Is(labels.NameKubeAPIServer) || !c.Example.ToAddr.IsGlobalUnicast()
		if !c.To.Prefix.IsValid() || isFixed || !c.Passed() || !q.mayCallAgain(c) || isCoarse(c.From.Namespace()) {
			continue
		}

		// The client was restarted as advised, and its new pod has got another address for the name. They overlap in a rollout.
		if newestName[clientPort{c.Client(), c.Port}].After(c.Last.Add(-rolloutTime)) && !q.Cluster.HasPod(c.Example.FromPod) {
			continue
		}

		client, address := c.Names()
		if byClient[client] == nil {
			byClient[client] = map[string]bool{}
		}
		byClient[client][address] = true
	}

	for client, addresses := range byClient {
		list.Add(warnings.UnnamedAddress, fmt.Sprintf("%s (%s)", client, spell.FirstFew(slices.Sorted(maps.Keys(addresses)), maxUnnamed)))
	}
	return list
}

func (q Check) mayCallAgain(c *traffic.Connection) bool {
	client := c.Client()
	if client.Namespace == "" || !q.covers(client.Namespace) {
		return false
	}
	if client.Kind == "Pod" || client.Kind == "Job" {
		return q.Cluster.MayRun(client)
	}
	return !q.Cluster.IsGone(client.Namespace, c.From.Workload)
}

// Unallowed replays connections against suggested policies, and warns of those that passed and now may not. cluster may be nil.
func Unallowed(all []*traffic.Connection, objects []k8s.Object, cluster *inventory.Inventory) (list warnings.List, err error) {
	s := simulate.Sketch{Cluster: "default", Namespaces: cluster.NamespaceLabels()}
	s.Policies, err = k8s.TranslateAll(objects, k8s.Options{ClusterName: s.Cluster})
	if err != nil {
		return nil, err
	}

	passed := slices.DeleteFunc(slices.Clone(all), func(c *traffic.Connection) bool { return !c.Passed() })
	_, err = Judge(passed, s, func(c *traffic.Connection, v replay.Verdict) {
		if v.Unjudged == nil && v.Verdict == types.Allow {
			return
		}

		w := warnings.Warning{Kind: warnings.NotAllowed, Subject: c.String(), IsGone: cluster.HasGoneEnd(c)}
		if v.Unjudged != nil {
			w.Kind = warnings.Unjudged
			w.Subject = fmt.Sprintf("%s (%v)", c, v.Unjudged)
			w.Text = fmt.Sprintf("may not be allowed: %s, because %v", c, v.Unjudged)
		}
		list = append(list, w)
	})
	return list, err
}
