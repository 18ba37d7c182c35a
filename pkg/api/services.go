package api

import (
	"context"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
)

func (h *Handlers) services() ([]loadbalancer.Service, error) {
	if h.src.Services != nil {
		if list, ok := h.src.Services(); ok {
			return list, nil
		}
	}
	return nil, notReady("services")
}

// ListServices lists the Services with their frontends and backends.
func (h *Handlers) ListServices(context.Context, gen.ListServicesRequestObject) (gen.ListServicesResponseObject, error) {
	list, err := h.services()
	if err != nil {
		return nil, err
	}
	out := gen.ListServices200JSONResponse{}
	for _, s := range list {
		out = append(out, h.serviceModel(s))
	}
	return out, nil
}

// GetService returns one Service.
func (h *Handlers) GetService(_ context.Context, r gen.GetServiceRequestObject) (gen.GetServiceResponseObject, error) {
	list, err := h.services()
	if err != nil {
		return nil, err
	}
	for _, s := range list {
		if s.Namespace == r.Namespace && s.Name == r.Name {
			return gen.GetService200JSONResponse(h.serviceModel(s)), nil
		}
	}
	return nil, v1.Errorf(v1.CodeNotFound, "list them with: weir service list", "there is no Service %q", r.Namespace+"/"+r.Name)
}

func (h *Handlers) serviceModel(s loadbalancer.Service) gen.Service {
	out := gen.Service{Namespace: s.Namespace, Name: s.Name, AffinitySeconds: s.AffinitySeconds, Forwarding: s.Forwarding, Note: s.Note, Notices: s.Notices, Problems: s.Problems}
	for _, f := range s.Frontends {
		front := gen.ServiceFrontend{Name: f.Name, Address: f.Addr.String(), Proto: f.Proto.String(), Kind: f.Kind.String(), Backends: h.backendModels(f.Backends)}
		if f.Outside != nil && f.Outside.LocalOnly {
			front.OutsideBackends = h.backendModels(f.Outside.Backends)
		}
		out.Frontends = append(out.Frontends, front)
	}
	for _, a := range h.src.Speaker.Announcements(s) {
		out.Speaker = append(out.Speaker, gen.SpeakerAnnouncement(a))
	}
	if h.src.Withheld == nil { // they were planned only for the speaker
		s.Announcements = nil
	}
	for _, a := range s.Announcements {
		out.Announcements = append(out.Announcements, gen.ServiceAnnouncement{Address: a.Addr.String(), Withheld: h.src.Withheld(a.Addr)})
	}
	for _, p := range s.SourceRanges {
		out.SourceRanges = append(out.SourceRanges, p.String())
	}
	return out
}

func (h *Handlers) backendModels(backends loadbalancer.Backends) (out []gen.ServiceBackend) {
	for _, b := range backends {
		if b.Pod == "" && h.src.PeerPod != nil {
			b.Pod = h.src.PeerPod(b.Addr.Addr())
		}
		out = append(out, gen.ServiceBackend{Address: b.Addr.String(), Pod: b.Pod, Unused: b.Unused})
	}
	return out
}
