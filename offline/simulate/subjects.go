package simulate

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/policy"
)

// stateKey is equal for pods that have the same map state: the same rules govern
// them, and their own ports have the same names.
func stateKey(sp *policy.SelectorPolicy) string {
	var key []byte
	for _, d := range []*policy.DirectionPolicy{&sp.Ingress, &sp.Egress} {
		key = binary.AppendUvarint(key, uint64(d.Default.ID))
		key = binary.AppendUvarint(key, uint64(len(d.Rules)))
		for i := range d.Rules {
			key = binary.AppendUvarint(key, uint64(d.Rules[i].ID))
		}
	}
	var ports []string
	for name, number := range sp.Subject.NamedPorts {
		ports = append(ports, fmt.Sprintf("%s=%d", name, number))
	}
	slices.Sort(ports)
	return fmt.Sprintf("%s %q", key, ports)
}
