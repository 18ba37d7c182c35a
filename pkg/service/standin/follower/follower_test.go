package follower

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const cache = "169.254.20.10:53"

// scene has the pod kube-system/old at 10.0.0.1.
type scene struct {
	*Follower
	devices map[string][]netip.Addr
	set     *standin.Set
}

func inScene(t *testing.T, play func(*testing.T, *scene)) {
	synctest.Test(t, func(t *testing.T) {
		rows, err := tables.New(statedb.New(), nil)
		require.NoError(t, err)

		s := &scene{}
		s.Follower = New(Config{
			Node:    "here",
			Tables:  rows,
			Devices: func() (map[string][]netip.Addr, error) { return s.devices, nil },
			Publish: func(set *standin.Set) { s.set = set },
		})
		require.NoError(t, s.Start())
		go s.Run(t.Context())

		s.putPod("kube-system", "old", "10.0.0.1")
		play(t, s)
	})
}

func addrs(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

func (s *scene) write(change func(*tables.Txn)) {
	txn := s.cfg.Tables.Write()
	change(txn)
	txn.Commit()
	synctest.Wait()
}

func (s *scene) putPod(namespace, name, addr string) {
	pod := &workload.Pod{Namespace: namespace, Name: name, IPs: addrs(addr), Labels: workload.LabelsOf(map[string]string{"app": "web"})}
	s.write(func(txn *tables.Txn) { txn.PutPod(pod) })
}

func (s *scene) put(service *workload.Service) {
	s.write(func(txn *tables.Txn) { txn.PutService(service) })
}

func (s *scene) setDevices(devices map[string][]netip.Addr) {
	s.devices = devices
	s.AddressesChanged()
	synctest.Wait()
}

func (s *scene) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *scene) backendsOf(frontend string) (out []string) {
	if f := s.set.At(workload.Frontend{Addr: netip.MustParseAddrPort(frontend), Proto: types.ProtoTCP}); f != nil {
		for _, b := range f.Backends {
			out = append(out, b.Addr.String())
		}
	}
	return out
}

func nameServer(backends ...string) *workload.Service {
	slice := &workload.EndpointSlice{Ports: []workload.NamedPort{{Proto: types.ProtoTCP, Port: 8080}}}
	for _, a := range addrs(backends...) {
		slice.Endpoints = append(slice.Endpoints, workload.ServiceEndpoint{Addr: a})
	}
	return &workload.Service{
		Namespace: "kube-system",
		Name:      "kube-dns",
		Selector:  map[string]string{"app": "web"},
		Addresses: addrs(backends...),
		Slices:    []*workload.EndpointSlice{slice},
		Ports:     []workload.ServicePort{{NamedPort: workload.NamedPort{Proto: types.ProtoTCP, Port: 53}}},
		Balancing: workload.Balancing{ClusterIPs: addrs("10.96.0.10"), Exposure: &workload.Exposure{LoadBalancers: addrs("192.0.2.20")}},
	}
}

func TestARolloutKeepsTheCacheOpenInAnyOrderOfEvents(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.setDevices(map[string][]netip.Addr{"nodelocaldns": addrs("169.254.20.10")})
		s.put(nameServer("10.0.0.1"))
		s.put(nameServer("10.0.0.1", "10.0.0.3"))
		require.Equal(t, []string{"10.0.0.1:8080"}, s.backendsOf(cache), "the slice is ahead of the pod")

		s.putPod("kube-system", "late", "10.0.0.3")
		s.write(func(txn *tables.Txn) { txn.DeletePod("kube-system", "old") })
		s.wait(time.Hour)
		require.Equal(t, []string{"10.0.0.1:8080", "10.0.0.3:8080"}, s.backendsOf(cache), "no controller renews the slice")
	})
}

func TestBackendsFollowTheLabelsOfTheirNamespace(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.setDevices(map[string][]netip.Addr{"nodelocaldns": addrs("169.254.20.10")})
		s.put(nameServer("10.0.0.1"))
		s.write(func(txn *tables.Txn) {
			txn.PutNamespace(&workload.Namespace{Name: "kube-system", Labels: map[string]string{"team": "red"}})
		})

		team, _ := s.set.All()[0].Backends[0].Labels.Get(labels.SourceK8s, labels.KeyNamespaceLabels+".team")
		require.Equal(t, "red", team)
	})
}

func TestTheDNSCacheIsFoundByItsDeviceAndOutlastsARestart(t *testing.T) {
	for name, devices := range map[string]map[string][]netip.Addr{
		"as with IPVS":        {"nodelocaldns": addrs("169.254.25.10"), "eth0": addrs("198.19.0.1", "169.254.1.1")},
		"with any other name": {"cache0": addrs("169.254.25.10", "10.96.0.10", "198.19.0.1"), "eth0": addrs("169.254.1.1")},
	} {
		inScene(t, func(t *testing.T, s *scene) {
			s.putPod("kube-system", "coredns", "10.0.0.53")
			s.put(nameServer("10.0.0.53"))

			s.setDevices(devices)
			require.Empty(t, s.backendsOf("198.19.0.1:53"), name)
			require.Empty(t, s.backendsOf("169.254.1.1:53"), name)

			s.setDevices(nil)
			s.wait(linger / 2)
			require.NotEmpty(t, s.backendsOf("169.254.25.10:53"), name)
			s.wait(linger)
			require.Empty(t, s.backendsOf("169.254.25.10:53"), name)
		})
	}
}

func TestTheDNSCacheKeepsItsLastBackendsUntilOthersCome(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		putDNS := func(backends ...string) { s.put(nameServer(backends...)) }
		s.setDevices(map[string][]netip.Addr{"nodelocaldns": addrs("169.254.20.10")})
		s.putPod("kube-system", "first", "10.0.0.53")
		putDNS("10.0.0.53")

		s.write(func(txn *tables.Txn) { txn.DeletePod("kube-system", "first") })
		putDNS()
		s.wait(time.Hour)
		require.Equal(t, []string{"10.0.0.53:8080"}, s.backendsOf("169.254.20.10:53"))
		require.Empty(t, s.backendsOf("192.0.2.20:53"), "a load balancer is no stand-in")

		s.putPod("kube-system", "second", "10.0.0.54")
		putDNS("10.0.0.54")
		require.Equal(t, []string{"10.0.0.54:8080"}, s.backendsOf("169.254.20.10:53"))
	})
}
