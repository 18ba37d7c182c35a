package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	codeUnmanaged  = "pod-unmanaged"
	CodeWithoutAdd = "pod-without-add" // the history takes it for a sign that it may miss pods

	attachTimeout   = time.Minute
	kubeletPatience = 15 * time.Second // for the report that a pod has ended
)

// Adopter gives endpoints to the pods that have none. All exported fields are required.
type Adopter struct {
	Node        string
	NetnsDirs   []string
	Tables      *tables.Tables
	Endpoints   *endpointmanager.Manager
	Attachments *creator.Attachments
	Flows       *Importer
	Warnings    *health.Registry
	Log         *slog.Logger

	unmanagedSince map[string]time.Time // by namespace/name
	earlyLinks     map[int]bool         // older than Weir's place in the runtime's chain; nil: all are
}

// adoptAll attaches all pods in audit, and imports their connections. A pod that cannot be adopted
// gets a warning, and is no error.
func (a *Adopter) adoptAll(ctx context.Context) error {
	hostLinks, err := connections.HostIndexes()
	if err != nil {
		return err
	}

	requests, problems := a.findUnmanaged(hostLinks)
	if err := a.Flows.beforeAttach(requests); err != nil {
		for pod := range requests {
			problems[pod] = err
		}
		clear(requests)
	}
	for pod, r := range requests {
		if err := a.attach(ctx, r); err != nil {
			problems[pod] = err
		}
	}

	a.warnUnmanaged(problems)
	return a.Flows.afterAttach(a.Endpoints.Rows())
}

// findUnmanaged returns a request or a problem for each pod without an endpoint, by namespace/name.
func (a *Adopter) findUnmanaged(hostLinks map[int]bool) (map[string]creator.Request, map[string]error) {
	var pods []*workload.Pod
	for p := range a.Tables.Pods.All(a.Tables.DB.ReadTxn()) {
		if p.Node == a.Node && p.OwnsAddresses() && len(p.IPs) > 0 {
			pods = append(pods, p)
		}
	}

	rows := a.Endpoints.Rows()
	readLinks := sync.OnceValues(func() ([]connections.Link, error) { return connections.Links(a.NetnsDirs) })
	requests := map[string]creator.Request{}
	problems := map[string]error{}
	for _, pod := range pods {
		if slices.ContainsFunc(rows, func(r *endpoint.Row) bool { return hostLinks[r.IfIndex] && settles(r, pod) }) {
			continue
		}

		links, unread := readLinks()
		switch link, err := linkOf(pod, pods, links); {
		case err == nil:
			requests[pod.Key()] = requestFor(pod, link)
		case errors.Is(err, errNoLink) && unread != nil:
			problems[pod.Key()] = unread
		default:
			problems[pod.Key()] = err
		}
	}
	return requests, problems
}

func isAdopted(r *endpoint.Row) bool { return strings.HasPrefix(r.ContainerID, chained.AdoptedPrefix) }

// settles reports whether an endpoint leaves nothing to adopt for a pod. The runtime's ADD is
// never doubted: a Pod object that disagrees with it is out of date.
func settles(r *endpoint.Row, pod *workload.Pod) bool {
	if !overlap(r.Addrs(), pod.IPs) {
		return false
	}
	return !isAdopted(r) || (r.Pod.String() == pod.Key() && r.Pod.UID == pod.UID)
}

func (a *Adopter) attach(ctx context.Context, r creator.Request) error {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()

	for _, e := range a.Endpoints.List() {
		if row := e.Row(); row.IfIndex == r.HostIfIndex && isAdopted(row) {
			if err := a.Endpoints.Delete(ctx, e, "its address belongs to another pod"); err != nil {
				return err
			}
		}
	}

	e, created, err := a.Attachments.Create(ctx, r)
	if err != nil || !created {
		return err
	}

	pod := e.Row().Pod.String()
	a.Log.Info("adopted a running pod", "pod", pod, "link", r.HostInterface)
	if a.earlyLinks != nil && !a.earlyLinks[r.HostIfIndex] {
		a.Warnings.Until(health.Warning{
			Code:    CodeWithoutAdd,
			Subject: pod,
			Text:    fmt.Sprintf("pod %s started without a call of weir-cni, so no policy applied to it until the agent found it", pod),
			Next:    "if all new pods do so, follow the warning cni-folders; without it, the runtime ignores Weir's drop-in; see https://weirnet.github.io/weir/chained/#how-new-pods-reach-weir",
		}, func() bool { return !e.Row().State.Alive() })
	}
	return nil
}

func (a *Adopter) warnUnmanaged(problems map[string]error) {
	var warnings []health.Warning
	since := map[string]time.Time{}
	for pod, problem := range problems {
		since[pod] = cmp.Or(a.unmanagedSince[pod], time.Now())
		next := "the agent keeps trying; https://weirnet.github.io/weir/chained/#requirements says which links it supports"
		if errors.Is(problem, errNoLink) {
			if time.Since(since[pod]) < kubeletPatience {
				continue
			}
			next = "add the runtime's folder of network namespaces to chained-netns-dirs, which is " + strings.Join(a.NetnsDirs, ",")
		}

		warnings = append(warnings, health.Warning{
			Code:    codeUnmanaged,
			Subject: pod,
			Breaks:  health.BreaksEnforcement,
			Since:   since[pod],
			Next:    next,
			Text:    fmt.Sprintf("pod %s is left as it is, without policies and flows: %v", pod, problem),
		})
	}

	a.unmanagedSince = since
	a.Warnings.Replace(codeUnmanaged, warnings...)
}
