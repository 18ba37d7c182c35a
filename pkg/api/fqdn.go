package api

import (
	"cmp"
	"context"
	"net/netip"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/types"
)

// GetFQDN lists the name selectors and the learned addresses.
func (h *Handlers) GetFQDN(ctx context.Context, r gen.GetFQDNRequestObject) (gen.GetFQDNResponseObject, error) {
	if h.src.Names == nil {
		return nil, notReady("DNS names")
	}
	text := cmp.Or(value(r.Params.Match), string(types.AnyName))
	addr, notAddr := netip.ParseAddr(text)
	match, err := types.ParseNameMatch(text)
	if notAddr != nil && err != nil {
		return nil, v1.Errorf(v1.CodeInvalid, "give a name, a pattern such as *.example.com, or an address", "%q is not a DNS name: %s", text, err)
	}
	view, err := h.src.Names(ctx)
	if err != nil {
		return nil, v1.NewError(v1.CodeNotReady, err, "weir status shows the state of the proxy")
	}
	out := gen.GetFQDN200JSONResponse{Selectors: []gen.FQDNSelector{}, Addresses: []gen.FQDNAddress{}}
	for _, s := range view.Selectors {
		one := gen.FQDNSelector{Selector: string(s.Match), Policies: v1.RefModels(s.Policies), Addresses: s.Addresses}
		for _, id := range s.Identities {
			one.Identities = append(one.Identities, uint32(id))
		}
		out.Selectors = append(out.Selectors, one)
	}
	for _, n := range view.Records {
		if n.Addr != addr.Unmap() && !match.Matches(n.Name.Name) {
			continue
		}
		one := gen.FQDNAddress{Name: n.Name.Name, Address: n.Addr.String(), Identity: n.Identity, TTL: int(n.TTL.Seconds()), Seen: n.Seen, Expires: n.Expires, Kept: n.Kept}
		if n.Server.IsValid() {
			one.Server, one.AskedBy = n.Server.String(), n.Client
		}
		for _, s := range n.Selectors {
			one.Selectors = append(one.Selectors, string(s))
		}
		out.Addresses = append(out.Addresses, one)
	}
	return out, nil
}

// DeleteFQDN forgets DNS answers.
func (h *Handlers) DeleteFQDN(ctx context.Context, r gen.DeleteFQDNRequestObject) (gen.DeleteFQDNResponseObject, error) {
	if h.src.CleanNames == nil {
		return nil, notReady("DNS names")
	}
	if addr, err := netip.ParseAddr(r.Params.Match); err == nil {
		return nil, v1.Errorf(v1.CodeInvalid, "give one of its names; weir fqdn get ADDRESS lists them", "%q is an address", addr)
	}
	match, err := types.ParseNameMatch(r.Params.Match)
	if err != nil {
		return nil, v1.Errorf(v1.CodeInvalid, "give a name, or a pattern such as *.example.com", "%q is not a DNS name: %s", r.Params.Match, err)
	}
	addresses, err := h.src.CleanNames(ctx, match)
	if err != nil {
		return nil, v1.NewError(v1.CodeNotReady, err, "weir status shows the state of the proxy")
	}
	return gen.DeleteFQDN200JSONResponse{Addresses: addresses}, nil
}
