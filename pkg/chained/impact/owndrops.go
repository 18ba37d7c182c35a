package impact

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/owndrops"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/node/routerpod"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// OwnDrops lists the packets that enforcement would drop whatever the policies say.
type OwnDrops struct {
	Node     string
	Record   *owndrops.Record
	Routers  func() []routerpod.Placement
	Settings chained.Settings
	Mode     policytypes.Mode // of the node
	Started  time.Time        // of the agent
}

// disruptions returns one for each workload, reason, direction and IP family.
func (o OwnDrops) disruptions(rows []*endpoint.Row) (found []gen.Disruption) {
	routers := o.Routers()
	unguarded := map[string]bool{}
	for _, r := range rows {
		unguarded[r.Pod.String()] = adopt.IgnoresPolicies(r, o.Mode)
	}

	for _, e := range o.Record.Entries() {
		e.Packets = slices.DeleteFunc(e.Packets, func(p owndrops.Packet) bool {
			isExempt := unguarded[e.Namespace+"/"+p.Pod] || isRouted(routers, e.Key, p)
			return isExempt || o.isCutAlready(e, p)
		})
		if len(e.Packets) > 0 {
			found = append(found, o.disruptionOf(e))
		}
	}
	return found
}

// isCutAlready reports whether enforcement has begun since the packet passed. Under the emergency switch, later ones pass too.
func (o OwnDrops) isCutAlready(e owndrops.Entry, p owndrops.Packet) bool {
	since, isEnforced := o.Settings.EnforcesSince(e.Namespace)
	if e.Poses {
		since, isEnforced = o.Settings.EnforcesAnySince()
	}
	return isEnforced && (p.Passed.Before(o.Started) || p.Passed.Before(since) || p.Passed.Before(e.Dropped))
}

func isRouted(routers []routerpod.Placement, k owndrops.Key, p owndrops.Packet) bool {
	return k.IsOfForeignAddress() && slices.ContainsFunc(routers, func(r routerpod.Placement) bool {
		return r.Conflict == "" && r.Names(k.Namespace, p.Pod, k.Workload) && r.Prefix.Contains(p.Near)
	})
}

func (o OwnDrops) disruptionOf(e owndrops.Entry) gen.Disruption {
	newest := e.Packets[len(e.Packets)-1]
	_, name, _ := strings.Cut(e.Workload, "/")
	near, far := e.Namespace+"/"+name, "-"
	if newest.Far.IsValid() {
		far = newest.Far.String()
	}
	if newest.Near.IsValid() && e.IsOfForeignAddress() {
		near += " as " + newest.Near.String()
	}

	d := gen.Disruption{
		Namespace: e.Namespace,
		At:        atEnforcement,
		Effect:    cut,
		From:      near,
		To:        far,
		Port:      int(newest.Port),
		Protocol:  newest.Protocol.String(),
		Reason:    e.Reason.String(),
		Rule:      fmt.Sprintf("%s, which no policy can allow; %s", e.Reason, o.adviceFor(e.Key, newest)),
		LastSeen:  newest.Passed,
	}
	if e.Ingress {
		d.From, d.To = far, near
	}
	if e.Poses {
		d.Namespace = ""
	}
	return d
}

func (o OwnDrops) adviceFor(k owndrops.Key, p owndrops.Packet) string {
	exempt := fmt.Sprintf("run weir endpoint enforcement pod-name:%s/%s never --live --node %s", k.Namespace, p.Pod, o.Node)

	switch {
	case k.Poses:
		return "the address is that of a node or of another pod, so enforcing any namespace cuts this; let the pod masquerade, or " + exempt
	case !k.IsOfForeignAddress() || !p.Near.IsValid():
		return "keep the namespace in audit, or " + exempt
	}

	name := p.Pod
	kind, _, _ := strings.Cut(k.Workload, "/")
	if slices.Contains(routerpod.Kinds, strings.ToLower(kind)) {
		name = strings.ToLower(k.Workload)
	}
	return fmt.Sprintf("if the pod routes for others, add %s/%s=PREFIX to agent.settings.router-pods", k.Namespace, name)
}
