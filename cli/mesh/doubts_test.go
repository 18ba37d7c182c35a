package mesh

import (
	"testing"

	"github.com/stretchr/testify/assert"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

func TestTheOperatorsDoubtsAboutAPeerGiveOneWarningForEachReason(t *testing.T) {
	copyOf := func(peer, doubts string) (s discoveryv1.EndpointSlice) {
		s.AddressType = discoveryv1.AddressTypeIPv4
		s.Labels = map[string]string{servicemark.PeerLabel: peer}
		s.Annotations = map[string]string{servicemark.DoubtsAnnotation: doubts}
		return s
	}
	service := func(name string, copies ...discoveryv1.EndpointSlice) Service {
		s := Service{Name: name}
		s.count("west", copies, discoveryv1.AddressTypeIPv4)
		return s
	}

	const down = `{"their agent is down": ["10.2.0.5"]}`
	shared := []Service{
		service("shop/api", copyOf("west", down), copyOf("west", down)),
		service("shop/db", copyOf("west", down)),
		service("shop/web", copyOf("west", ""), copyOf("north", down)),
	}

	assert.Equal(t, []string{"backends of shop/api, shop/db in west are only a last resort, because their agent is down"}, doubtedBackends(shared, "west"))
}
