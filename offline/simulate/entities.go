package simulate

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/target"
)

// entityPrefix begins the name of an entity of which the folder has no member.
const entityPrefix = "entity:"

// entities are those that may get a row and a column of their own.
var entities = []identity.NumericIdentity{
	identity.ReservedRemoteNode, identity.ReservedKubeAPIServer, identity.ReservedIngress,
	identity.ReservedUnmanaged, identity.ReservedHealth, identity.ReservedInit,
}

// ownMember is the cluster whose ends have no suffix, as far as entities need it.
var ownMember = member{networks: pools{pool4, pool6}}

// Entity returns an end per family for a name that a table gives to an entity, such as entity:kube-apiserver.
// Their addresses are made up, and End does not know them.
func (c *Cluster) Entity(name string) ([]End, bool) {
	own, suffix := target.CutCluster(name)
	word, isEntity := strings.CutPrefix(own, entityPrefix)
	i := slices.IndexFunc(entities, func(id identity.NumericIdentity) bool { return isEntity && id.String() == word })
	if i < 0 || suffix != c.world.peerOf(name) {
		return nil, false
	}

	if suffix == "" {
		return c.entityEnds(entities[i], ownMember), true
	}
	return c.entityEnds(entities[i], c.world.memberOf(suffix)), true
}

func (c *Cluster) entityEnds(id identity.NumericIdentity, m member) (ends []End) {
	who, _ := identity.LabelsOfReserved(id)
	name := target.InCluster(entityPrefix+id.String(), m.suffix)
	for _, pool := range m.networks {
		ends = append(ends, c.locate(pool.Addr(), End{Name: name, Labels: who, Cluster: m.suffix}))
	}
	return ends
}
