package adopt

import (
	"context"
	"errors"
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
)

// NotChained returns the answer to a weir-cni that wants to connect a pod by itself.
func NotChained() error {
	return v1.Errorf(v1.CodeInvalid, "remove Weir's own network from the CNI configuration, or start the agent without --chained",
		"the agent is in chained mode, so another plugin must connect the pod")
}

// Admit chooses the mode of a new endpoint, and removes former endpoints that are in its way. If an
// ADD and an adoption meet on a link, both get the endpoint of the first.
func (o *Owner) Admit(ctx context.Context, r *creator.Request) (*endpoint.Endpoint, error) {
	if !r.Chained {
		return nil, NotChained()
	}
	if host, err := link.ByIndex(r.HostIfIndex); err == nil && looksLikeWeirs(host) {
		return nil, v1.Errorf(v1.CodeInvalid, "use a plugin that https://weirnet.github.io/weir/chained/#requirements allows",
			"link %s is not supported: it looks like one of Weir or Cilium", host.Name)
	}

	// A pod that follows its namespace's label is enforced from its first packet.
	wanted, err := o.Modes.addLabelled(ctx)
	if err != nil {
		return nil, err
	}

	r.Audit = r.Running || !wanted.Enforces(o.Namespace(r.PodNamespace, r.Labels))
	if !r.Audit {
		if err := attach.CheckEnforceable(r.HostIfIndex); err != nil {
			return nil, v1.Errorf(v1.CodeInvalid, "see https://weirnet.github.io/weir/chained/#limits", "%v", err)
		}
	}

	for _, e := range o.Endpoints.List() {
		row := e.Row()
		switch sameLink := row.IfIndex == r.HostIfIndex && row.State.Alive(); {
		case sameLink && r.Running:
			return e, nil
		case sameLink && strings.HasPrefix(row.ContainerID, chained.AdoptedPrefix):
			if row.Pod.Name == r.PodName && row.Pod.UID == r.PodUID {
				notReady := e.WaitReady(ctx)
				_, err := o.Modes.apply(ctx, e)
				return e, errors.Join(notReady, err)
			}
			if err := o.Endpoints.Delete(ctx, e, "it was adopted for a former pod with its address"); err != nil {
				return nil, err
			}
		case row.HostInterface == r.HostInterface,
			r.IPv4.IsValid() && row.IPv4 == r.IPv4,
			r.IPv6.IsValid() && row.IPv6 == r.IPv6:
			if err := o.removeIfGone(ctx, e); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

// SweepStep removes an endpoint as soon as its link is gone. No DEL names an adopted endpoint, and
// no lease keeps the other plugin from giving its address away.
func (o *Owner) SweepStep() upkeep.Step {
	sweep := func(ctx context.Context, scope upkeep.Scope, _ *upkeep.Result) (err error) {
		for _, e := range o.Endpoints.List() {
			if scope.Has(e.Row().IfIndex) {
				err = errors.Join(err, o.removeIfGone(ctx, e))
			}
		}
		return err
	}
	return upkeep.Step{Name: "Endpoints without a link", Topic: upkeep.TopicNetwork, On: upkeep.DamageLink, Repair: sweep}
}

func (o *Owner) removeIfGone(ctx context.Context, e *endpoint.Endpoint) error {
	if exists, err := o.LinkExists(e.Row().Link); exists || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return o.Endpoints.Delete(ctx, e, "its interface is gone")
}
