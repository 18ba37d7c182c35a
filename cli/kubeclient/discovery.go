package kubeclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"

	"github.com/weirnet/weir/pkg/source/kinds"
)

// catalog has the kinds that a server serves. A list cannot tell them, because RBAC also refuses kinds that do not exist.
type catalog struct {
	kinds  []kinds.Kind     // each with its served versions, the preferred one first
	failed map[string]error // by API group: why kinds of it may be missing
}

func (c *Client) discover(ctx context.Context) (catalog, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout+patience)
	defer cancel()

	groups, lists, err := discovery.ServerGroupsAndResourcesWithContext(ctx, discovery.NewDiscoveryClient(c.rest))
	failures, isPartial := discovery.GroupDiscoveryFailedErrorGroups(err)
	if err != nil && !isPartial {
		return catalog{}, fmt.Errorf("list the server's kinds: %w", right{"get", "/api and /apis", ""}.explain(c.withAdviceIfSilent(err)))
	}

	served := catalog{failed: map[string]error{}}
	for groupVersion, err := range failures {
		served.failed[groupVersion.Group] = err
	}
	for _, group := range groups {
		for _, v := range group.Versions {
			if i := slices.IndexFunc(lists, func(l *metav1.APIResourceList) bool { return l.GroupVersion == v.GroupVersion }); i >= 0 {
				served.add(group.Name, v.Version, lists[i].APIResources)
			}
		}
	}
	return served, nil
}

func (s *catalog) add(group, version string, resources []metav1.APIResource) {
	for _, r := range resources {
		if strings.Contains(r.Name, "/") { // a subresource
			continue
		}

		kind := kinds.Kind{Name: r.Kind, Group: group, Resource: r.Name}
		i := slices.IndexFunc(s.kinds, sameResource(kind))
		if i < 0 {
			i = len(s.kinds)
			s.kinds = append(s.kinds, kind)
		}
		s.kinds[i].Versions = append(s.kinds[i].Versions, version)
	}
}

func sameResource(k kinds.Kind) func(kinds.Kind) bool {
	return func(other kinds.Kind) bool { return other.Resource == k.Resource && other.Group == k.Group }
}

// version returns one in which the server has a kind, if possible one that Weir reads; empty: none.
func (s catalog) version(k kinds.Kind) (string, error) {
	if k.Group == "" {
		return k.Versions[0], nil
	}

	var served []string
	if i := slices.IndexFunc(s.kinds, sameResource(k)); i >= 0 {
		served = s.kinds[i].Versions
	}
	if i := slices.IndexFunc(served, func(v string) bool { return slices.Contains(k.Versions, v) }); i >= 0 {
		return served[i], nil
	}
	if len(served) == 0 {
		return "", s.failed[k.Group]
	}
	return served[0], nil
}

// unreadGroups returns those of the chosen groups whose kinds are not known.
func (s catalog) unreadGroups(isChosen func(group string, cause error) bool) (unread []Unread) {
	for _, group := range slices.Sorted(maps.Keys(s.failed)) {
		if cause := s.failed[group]; isChosen(group, cause) {
			unread = append(unread, Unread{Resource: "the kinds of " + group, Foreign: true, Err: cause})
		}
	}
	return unread
}

// isStale reports whether a group failed because the extension that serves it is down, as a metrics server often is.
func isStale(cause error) bool { return errors.As(cause, new(discovery.StaleGroupVersionError)) }
