package lbipam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/service/lbconfig"
	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

// stored stands for the objects of one kind in an API server, and for their cache.
type stored[T any] struct {
	site  *site
	items []T
	stale []T // what a cache that lags has instead; nil: it is up to date
}

func (s *stored[T]) All() ([]T, error) {
	if s.stale != nil {
		return slices.Clone(s.stale), nil
	}
	return slices.Clone(s.items), nil
}

func (s *stored[T]) List(context.Context) ([]T, error) { return slices.Clone(s.items), nil }
func (s *stored[T]) Listed() bool                      { return true }
func (s *stored[T]) Revision() uint64                  { return s.site.revision }

// Patch stores only Services, which come with their new status.
func (s *stored[T]) Patch(_ context.Context, v T, _ string, _ any) (T, error) {
	if service, ok := any(v).(lbconfig.Service); ok {
		s.site.mu.Lock()
		defer s.site.mu.Unlock()
		*s.site.service(service.Name) = service
		s.site.revision++
	}
	return v, nil
}

type site struct {
	*testing.T
	controller *Controller
	services   stored[lbconfig.Service]
	pools      stored[lbconfig.Object]

	mu       sync.Mutex
	revision uint64
	events   []string // as "SERVICE REASON: MESSAGE"
}

// newSite has the nodes 198.51.100.1 and .2, and the pools public (192.0.2.0/30) and private (10.0.0.0/30).
func newSite(t *testing.T) *site {
	s := &site{T: t}
	s.services.site, s.pools.site = s, s
	nodes := &stored[lbconfig.Node]{site: s}
	s.parse(`[{metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 198.51.100.1}, {type: InternalIP, address: "2001:db8::1"}]}},
  {metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 198.51.100.2}]}}]`, &nodes.items)

	s.controller = &Controller{
		Watcher: lbconfig.NewWatcher(lbconfig.Sources{
			Services: &s.services,
			Nodes:    nodes,
			Watch: func(path string) lbconfig.Cache[lbconfig.Object] {
				if strings.HasSuffix(path, "pools") {
					return &s.pools
				}
				return &stored[lbconfig.Object]{site: s}
			},
			NotFound: func(error) bool { return false },
		}),
		Services: &s.services,
		Objects:  func(string) Resource[lbconfig.Object] { return &s.pools },
		Event: func(_ context.Context, e corev1.Event) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.events = append(s.events, e.InvolvedObject.Name+" "+e.Reason+": "+e.Message)
			return nil
		},
		IgnoreRace: func(err error) error { return err },
		Log:        slog.New(slog.DiscardHandler),
	}
	s.setPool("public", "192.0.2.0/30", "way: public")
	s.setPool("private", "10.0.0.0/30", "way: private")
	return s
}

func (s *site) parse(text string, into any) {
	asJSON, err := yaml.YAMLToJSON([]byte(text))
	require.NoError(s, err)
	require.NoError(s, json.Unmarshal(asJSON, into))
	s.revision++
}

// setPool deletes the pool if cidr is empty.
func (s *site) setPool(name, cidr, labels string) {
	var pool lbconfig.Object
	s.parse(fmt.Sprintf("{metadata: {name: %s, uid: %[1]s}, spec: {blocks: [{cidr: %q}], serviceSelector: {matchLabels: {%s}}}}", name, cidr, labels), &pool)
	s.pools.items = slices.DeleteFunc(s.pools.items, func(o lbconfig.Object) bool { return o.Name == name })
	if cidr != "" {
		s.pools.items = append(s.pools.items, pool)
	}
}

func (s *site) service(name string) *lbconfig.Service {
	return &s.services.items[slices.IndexFunc(s.services.items, func(other lbconfig.Service) bool { return other.Name == name })]
}

// add creates a Service with a port of its own, as another program has left it. The names give the order of age.
func (s *site) add(name, annotations string, addresses ...string) {
	var service lbconfig.Service
	s.parse(fmt.Sprintf("{metadata: {name: %s, uid: %[1]s, namespace: x, labels: {way: public}, annotations: {%s}}, "+
		"spec: {type: LoadBalancer, ipFamilies: [IPv4], selector: {app: a}, ports: [{port: %d}]}}", name, annotations, 80+len(s.services.items)), &service)
	for _, a := range addresses {
		service.Status.LoadBalancer.Ingress = append(service.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: a})
	}
	s.services.items = append(s.services.items, service)
}

func (s *site) edit(name, patch string) { s.parse(patch, s.service(name)) }

// expect lets the controller settle. It compares the addresses and the reason of each Service.
func (s *site) expect(want ...string) {
	s.Helper()
	for range 4 {
		require.NoError(s, s.controller.Sync(s.Context()))
	}
	require.Equal(s, s.controller.Watcher.Revision(), s.controller.synced, "the writes have ended")

	var got []string
	for _, service := range s.services.items {
		condition := meta.FindStatusCondition(service.Status.Conditions, lbconfig.ConditionAssigned)
		got = append(got, fmt.Sprintf("%v %s", service.Assigned(), condition.Reason))
	}
	require.Equal(s, want, got)
}

// expectEvents compares the Events since the last call with patterns.
func (s *site) expectEvents(patterns ...string) {
	s.Helper()
	require.Len(s, s.events, len(patterns), s.events)
	slices.Sort(s.events)
	for i, pattern := range patterns {
		require.Regexp(s, pattern, s.events[i])
	}
	s.events = nil
}

// run gives a test a clock of its own, so that no period of Events ends by chance.
func run(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) { test(newSite(t)) })
}

func TestAnAddressThatMetalLBSharedStaysWithAWarning(t *testing.T) {
	run(t, func(s *site) {
		s.add("tcp", "metallb.io/allow-shared-ip: dns", "192.0.2.3")
		s.add("udp", "metallb.universe.tf/allow-shared-ip: dns", "192.0.2.3")
		s.expect("[192.0.2.3] IgnoredAnnotation", "[192.0.2.3] IgnoredAnnotation")
		s.expectEvents("tcp .*metallb.io/allow-shared-ip.*lbipam.cilium.io/sharing-key", "udp .*metallb.universe.tf/allow-shared-ip")

		const replaced = "metadata: {annotations: {metallb.io/allow-shared-ip: '', metallb.universe.tf/allow-shared-ip: '', lbipam.cilium.io/sharing-key: dns}}"
		s.edit("tcp", replaced)
		s.expect("[192.0.2.3] SharingConflict", "[192.0.2.3] IgnoredAnnotation")
		s.edit("udp", replaced)
		s.expect("[192.0.2.3] Assigned", "[192.0.2.3] Assigned")
	})
}

func TestARequestToMetalLBIsNamedAndMovesNothing(t *testing.T) {
	run(t, func(s *site) {
		s.add("a", "metallb.io/loadBalancerIPs: 192.0.2.1", "192.0.2.3")
		s.expect("[192.0.2.3] IgnoredAnnotation")
		s.expectEvents("metallb.io/loadBalancerIPs.*lbipam.cilium.io/ips")
	})
}

func TestSharingServicesCanBeEditedOneAfterTheOther(t *testing.T) {
	run(t, func(s *site) {
		s.add("a", "lbipam.cilium.io/sharing-key: k")
		s.add("b", "lbipam.cilium.io/sharing-key: k")
		s.expect("[192.0.2.0] Assigned", "[192.0.2.0] Assigned")
		for _, patch := range []string{"spec: {externalTrafficPolicy: Local}", "spec: {selector: {app: b}}"} {
			s.edit("a", patch)
			s.expect("[192.0.2.0] SharingConflict", "[192.0.2.0] SharingConflict")
			s.expectEvents("a SharingConflict: .* x/b, but .*externalTrafficPolicy", "b SharingConflict")
			s.edit("b", patch)
			s.expect("[192.0.2.0] Assigned", "[192.0.2.0] Assigned")
		}
	})
}

func TestDifferentPodsShareOnlyIfBothPermitIt(t *testing.T) {
	const key, permit = "lbipam.cilium.io/sharing-key: k", ", lbipam.cilium.io/sharing-permit-different-pods: 'true'"
	run(t, func(s *site) {
		s.add("a", key+permit)
		s.add("b", key+permit)
		s.add("c", key)
		for _, name := range []string{"a", "b", "c"} {
			s.edit(name, "spec: {externalTrafficPolicy: Local, selector: {app: "+name+"}}")
		}
		s.expect("[192.0.2.0] Assigned", "[192.0.2.0] Assigned", "[192.0.2.1] Assigned")
	})
}

func TestEachLostAddressGetsAnEvent(t *testing.T) {
	for why, patch := range map[string]string{
		"no common lbipam.cilium.io/sharing-key": "metadata: {annotations: {lbipam.cilium.io/sharing-key: other}}",
		"each other's namespace":                 "metadata: {namespace: z, annotations: {metallb.io/allow-shared-ip: k}}",
		"both have the port 80":                  "spec: {ports: [{port: 80}]}",
		"it requests other addresses":            "metadata: {annotations: {lbipam.cilium.io/ips: 192.0.2.0}}",
	} {
		run(t, func(s *site) {
			s.add("a", "lbipam.cilium.io/sharing-key: k", "192.0.2.3")
			s.add("b", "lbipam.cilium.io/sharing-key: k", "192.0.2.3")
			s.edit("b", patch)
			s.expect("[192.0.2.3] Assigned", "[192.0.2.0] Assigned")
			s.expectEvents(`b AddressChanged: .* from \[192.0.2.3\] to \[192.0.2.0\], because .*` + why)
		})
	}
}

func TestARelabelledServiceMovesOnceAnotherPoolHasRoom(t *testing.T) {
	run(t, func(s *site) {
		s.add("a", "")
		s.expect("[192.0.2.0] Assigned")
		s.edit("a", "metadata: {labels: {way: private}}")
		s.expect("[10.0.0.0] Assigned")
		s.expectEvents(`AddressChanged: .* from \[192.0.2.0\] to \[10.0.0.0\], because its new labels`)

		s.setPool("public", "192.0.2.0/32", "way: public")
		s.add("b", "")
		s.expect("[10.0.0.0] Assigned", "[192.0.2.0] Assigned")
		s.edit("a", "metadata: {labels: {way: public}}")
		s.expect("[10.0.0.0] WaitingToMove", "[192.0.2.0] Assigned")
		s.expectEvents("a WaitingToMove")

		s.setPool("public", "192.0.2.0/31", "way: public")
		s.expect("[192.0.2.1] Assigned", "[192.0.2.0] Assigned")
		s.expectEvents("a AddressChanged")
	})
}

func TestTheEditOfAPoolMovesNoAddress(t *testing.T) {
	for _, edited := range []struct{ cidr, labels string }{{"192.0.2.8/30", "way: public"}, {"192.0.2.0/30", "way: other"}, {}} {
		run(t, func(s *site) {
			s.add("a", "")
			s.expect("[192.0.2.0] Assigned")

			// One commit edits the pools, and brings a new version of the application.
			s.setPool("public", edited.cidr, edited.labels)
			s.setPool("private", "10.0.0.0/30", "")
			s.edit("a", "metadata: {labels: {version: two}}")
			s.expect("[192.0.2.0] OutsidePool")
			s.expectEvents("a OutsidePool")
		})
	}
}

func TestALabelThatIsRenamedInPoolAndServiceMovesNoAddressWhileTheCacheLags(t *testing.T) {
	run(t, func(s *site) {
		s.setPool("rest", "10.0.1.0/30", "")
		s.add("a", "")
		s.expect("[192.0.2.0] Assigned")

		s.pools.stale = slices.Clone(s.pools.items)
		s.setPool("public", "192.0.2.0/30", "way: outside")
		s.edit("a", "metadata: {labels: {way: outside}}")
		s.expect("[192.0.2.0] Assigned")
		s.expectEvents()
	})
}

func TestOnlyARecordOfFormerLabelsMovesAnAddress(t *testing.T) {
	const record = "{type: weir.net/AddressLabels, status: 'True', reason: %s, message: %q}"
	for condition, want := range map[string]string{
		"{type: weir.net/AddressAssigned, status: 'False', reason: OutsidePool}": "[10.0.0.3] OutsidePool", // as 0.4.0 leaves it
		fmt.Sprintf(record, "Version1", "app=a,way=private"):                     "[192.0.2.0] Assigned",
		fmt.Sprintf(record, "Version1", ""):                                      "[192.0.2.0] Assigned",
		fmt.Sprintf(record, "Version1", "damaged"):                               "[10.0.0.3] OutsidePool",
		fmt.Sprintf(record, "Version2", "way=private"):                           "[10.0.0.3] OutsidePool",
	} {
		run(t, func(s *site) {
			s.add("a", "", "10.0.0.3")
			s.edit("a", "status: {conditions: ["+condition+"]}")
			s.expect(want)
		})
	}
}

func TestTheAddressesOfNodesAreReplacedFromAPool(t *testing.T) {
	run(t, func(s *site) {
		const formerNode = "198.51.100.9"
		s.setPool("public", "", "")
		s.add("a", "", "198.51.100.1", "198.51.100.2", formerNode, "2001:db8::1")
		s.expect("[198.51.100.1 198.51.100.2 198.51.100.9 2001:db8::1] WaitingToMove")
		s.expectEvents("a WaitingToMove")

		s.setPool("public", "192.0.2.0/30", "")
		s.expect("[192.0.2.0] Assigned")
		s.expectEvents("a AddressChanged: .*addresses of nodes")
	})
}

func TestAPendingServiceKeepsAnEvent(t *testing.T) {
	run(t, func(s *site) {
		s.setPool("public", "", "")
		s.add("a", "")
		s.expect("[] NoFreeAddress")
		s.expectEvents("a NoFreeAddress: no enabled pool")

		s.edit("a", "metadata: {labels: {version: two}}")
		s.expect("[] NoFreeAddress")
		s.expectEvents()

		time.Sleep(eventPeriod)
		s.expect("[] NoFreeAddress")
		s.expectEvents("a NoFreeAddress")
	})
}

func TestRefusedEventsStopNoAssignment(t *testing.T) {
	run(t, func(s *site) {
		s.controller.Event = func(context.Context, corev1.Event) error { return errors.New("forbidden") }
		s.add("a", "", "198.51.100.1")
		s.add("b", "lbipam.cilium.io/ips: x")
		s.expect("[192.0.2.0] Assigned", "[] InvalidRequest")
	})
}
