package encryption

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/mesh"
)

// maxPeerLead keeps another cluster from using up the generations, which would end all rotations here.
const maxPeerLead = 100_000

// withPeerRecords adds the records of other clusters, so a mesh has one generation. A store that
// was never read stays nil.
func withPeerRecords(published map[string]string, nodes []Node) map[string]string {
	if published == nil {
		return nil
	}

	all := maps.Clone(published)
	for _, n := range nodes {
		if n.PeerRecord != "" {
			all[n.Name] = n.PeerRecord
		}
	}
	return all
}

// harmfulPeers returns the nodes of other clusters whose records would disturb the paths within this one, and why.
func (d directory) harmfulPeers(own []publicKey) map[string]string {
	localKeys := slices.Clone(own)
	for name, e := range d {
		if mesh.PeerOf(name) == "" {
			localKeys = append(localKeys, e.Record.Keys...)
		}
	}

	var newest generation
	isLocal := map[wireguard.PublicKey]bool{}
	for _, k := range localKeys {
		newest = max(newest, k.Generation)
		isLocal[k.Key] = true
	}

	harmful := map[string]string{}
	for name, e := range d {
		switch {
		case mesh.PeerOf(name) == "":
		case slices.ContainsFunc(e.Record.Keys, func(k publicKey) bool { return isLocal[k.Key] }):
			harmful[name] = "it has published the key of a node of this cluster"
		case e.Record.newest() > newest+maxPeerLead:
			harmful[name] = fmt.Sprintf("its key is more than %d generations ahead of this cluster", maxPeerLead)
		}
	}
	return harmful
}
