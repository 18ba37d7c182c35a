package xds

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

func setOf(matches ...types.HTTPMatch) types.L7Set {
	return types.L7Set{Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: 7, HTTP: matches}}}
}

func snapshotOf(revision int, set types.L7Set) (*cache.Snapshot, error) {
	return Snapshot(wire.Policy{Revision: uint64(revision), Sets: map[types.L7SetID]types.L7Set{1: set}},
		map[netip.AddrPort]types.L7SetID{netip.MustParseAddrPort("[::1]:10001"): 1})
}

// subscribe plays Envoy on one ADS stream. Its result acknowledges the last response of a type
// and waits for the next.
func subscribe(t *testing.T, snapshots cache.Cache) func(resource.Type) *discovery.DiscoveryResponse {
	l, s := bufconn.Listen(1<<16), grpc.NewServer()
	discovery.RegisterAggregatedDiscoveryServiceServer(s, server.NewServer(t.Context(), snapshots, nil))
	go s.Serve(l)
	t.Cleanup(s.Stop)
	c, err := grpc.NewClient("passthrough:///ads", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return l.Dial() }))
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	stream, err := discovery.NewAggregatedDiscoveryServiceClient(c).StreamAggregatedResources(t.Context(), grpc.WaitForReady(true))
	require.NoError(t, err)
	last := map[resource.Type]*discovery.DiscoveryResponse{}
	return func(kind resource.Type) *discovery.DiscoveryResponse {
		require.NoError(t, stream.Send(&discovery.DiscoveryRequest{
			Node: &core.Node{Id: "envoy"}, TypeUrl: kind, VersionInfo: last[kind].GetVersionInfo(), ResponseNonce: last[kind].GetNonce(),
		}))
		last[kind], err = stream.Recv()
		require.NoError(t, err)
		require.Len(t, last[kind].Resources, 1)
		return last[kind]
	}
}

// validate checks Envoy's constraints on all nested messages, and returns the rules among them.
func validate(t *testing.T, r *discovery.DiscoveryResponse) (found *rbac.RBAC) {
	require.NoError(t, protorange.Range(r.ProtoReflect(), func(p protopath.Values) error {
		if m, ok := p.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if rules, ok := m.Interface().(*rbac.RBAC); ok {
				found = rules
			}
			if v, ok := m.Interface().(interface{ ValidateAll() error }); ok {
				return v.ValidateAll()
			}
		}
		return nil
	}))
	return found
}

// permits evaluates a permission as Envoy's documentation describes it.
func permits(p *rbac.Permission, r l7.Request) bool {
	matches := func(m *matcher.StringMatcher, value string) bool {
		if re := m.GetSafeRegex(); re != nil {
			return regexp.MustCompile("^(?:" + re.Regex + ")$").MatchString(value)
		}
		return value == m.GetExact()
	}
	switch p := p.Rule.(type) {
	case *rbac.Permission_AndRules:
		return !slices.ContainsFunc(p.AndRules.Rules, func(p *rbac.Permission) bool { return !permits(p, r) })
	case *rbac.Permission_NotRule:
		return !permits(p.NotRule, r)
	case *rbac.Permission_UrlPath:
		return matches(p.UrlPath.GetPath(), r.Path())
	}
	host, _, _ := strings.Cut(r.Host, ":")
	h, pseudo := p.GetHeader(), http.Header{":method": {r.Method}, ":path": {r.Target}, ":authority": {strings.TrimSuffix(host, ".")}}
	values := append(pseudo[h.Name], http.Header(r.Headers).Values(h.Name)...)
	return values != nil && (h.GetPresentMatch() || matches(h.GetStringMatch(), strings.Join(values, ",")))
}

func TestEachRevisionArrivesOverADSAndJudgesAsTheProxyDoes(t *testing.T) {
	var requests []l7.Request
	for _, line := range []string{"GET /a.png", "GET /public/a?b", "POST /public/a", "GETS /public/a", "GET /admin?.png", "GET /admin;.png", "GET /a.png?b"} {
		for _, host := range []string{"ok", "OK.:80", "not.ok"} {
			for _, h := range []l7.Headers{nil, {"X-User": {"guest"}}, {"X-User": {"guest", "admin"}}, {"X-User": {"guest"}, "X.user": {"admin"}}} {
				method, target, _ := strings.Cut(line, " ")
				requests = append(requests, l7.Request{Method: method, Target: target, Host: host, Headers: h})
			}
		}
	}
	snapshots := cache.NewSnapshotCache(true, cache.IDHash{}, nil)
	next := subscribe(t, snapshots)
	for revision, set := range []types.L7Set{
		setOf(types.HTTPMatch{Method: "GET|PUT", Path: "/public/.*", Host: "ok"}),
		setOf(types.HTTPMatch{Path: `/.*\.png`}, types.HTTPMatch{Method: "POST"}),
		setOf(types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "X-User", Value: "guest"}}}),
		setOf(types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "x-user"}}}),
		{Parser: types.ParserHTTP, Rules: []types.L7Rule{{Everything: true}}},
		setOf(),
	} {
		snapshot, err := snapshotOf(revision, set)
		require.NoError(t, err)
		require.NoError(t, snapshot.Consistent())
		require.NoError(t, snapshots.SetSnapshot(t.Context(), "envoy", snapshot))
		validate(t, next(resource.ClusterType))
		listeners := next(resource.ListenerType)
		require.Equal(t, fmt.Sprint(revision), listeners.VersionInfo)
		received := validate(t, listeners)
		require.NotNil(t, received, "a filter without rules allows everything")
		require.Equal(t, rbac.RBAC_ALLOW, received.Action)
		compiled, err := l7.Compile(set)
		require.NoError(t, err)
		for _, r := range requests {
			allowed := false
			for _, policy := range received.Policies {
				allowed = allowed || slices.ContainsFunc(policy.Permissions, func(p *rbac.Permission) bool { return permits(p, r) })
			}
			require.Equal(t, l7.MatchHTTP(r, compiled).Allowed && !strings.Contains(r.Target, ";"), allowed, "%v by %v", r, set)
		}
	}
}

func TestARuleWithoutATranslationIsRefusedByItsNumber(t *testing.T) {
	for _, m := range []types.HTTPMatch{
		{Path: "("}, {Path: `/a\?b`}, {Host: "ok:80"}, {Headers: []types.HeaderMatch{{Name: "a", Mismatch: types.MismatchDelete}}},
	} {
		_, err := snapshotOf(1, setOf(m))
		require.ErrorContains(t, err, "set 1 for Envoy: rule 7")
	}
	_, err := snapshotOf(1, types.L7Set{Parser: types.ParserDNS})
	require.ErrorContains(t, err, "no HTTP rules")
}
