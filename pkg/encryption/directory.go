package encryption

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const peersFile = "peers.json"

// directory has the records that are in force, by node.
type directory map[string]entry

type entry struct {
	Record   record     `json:"record"`
	Endpoint netip.Addr `json:"endpoint"` // finds the entry of a Node that is lost
	missing  time.Time  // since when the store has lacked the record; zero: it has it
}

type storedDirectory struct {
	Version int       `json:"version"`
	Nodes   directory `json:"nodes"`
}

// loadDirectory returns nil if the file is missing or damaged.
func loadDirectory(s Settings) (d directory, damage *atomicfile.Damage) {
	damage = atomicfile.Load(filepath.Join(s.dir(), peersFile), func(text []byte) error {
		var file storedDirectory
		if err := json.Unmarshal(text, &file); err != nil {
			return err
		}
		if file.Version != formatVersion || file.Nodes == nil {
			return errors.New("it is no list of nodes")
		}
		for name, e := range file.Nodes {
			if err := e.Record.validate(); err != nil {
				return fmt.Errorf("the record of node %q: %w", name, err)
			}
		}

		d = file.Nodes
		return nil
	})
	return d, damage
}

func (d directory) save(s Settings) error {
	if err := writeFile(s, peersFile, storedDirectory{formatVersion, d}); err != nil {
		return fmt.Errorf("store the keys of other nodes: %w", err)
	}
	return nil
}

// nameLost gives the nodes whose objects cannot be read their names back.
func (d directory) nameLost(nodes []Node) []Node {
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		if !n.Lost {
			continue
		}
		for name, e := range d {
			if slices.Contains(n.Addresses, e.Endpoint) {
				nodes[i].Name = name
			}
		}
	}
	return nodes
}

// update returns the directory for the nodes, and why it refuses the records of some. published is
// nil while the store has not been read.
func (d directory) update(
	nodes []Node, published map[string]string, own []publicKey, grace time.Duration, now time.Time,
) (next directory, refused map[string]string) {
	next = directory{}
	refused = map[string]string{}
	for _, n := range nodes {
		e, known := d[n.Name]
		text, listed := published[n.Name]
		r, err := parseRecord(text)

		// A store that was restored from a backup has keys that their node has retired.
		outdated := known && r.Mode.On() && r.newest() < e.Record.newest()
		switch {
		case listed && err != nil:
			refused[n.Name] = fmt.Sprintf("its published key is damaged: %v", err)
			continue
		case listed && (!outdated || e.expired(grace, now)):
			e = entry{Record: r}
		case !known || e.expired(grace, now):
			continue
		case published != nil && e.missing.IsZero():
			e.missing = now
		}

		e.Endpoint = n.Endpoint
		next[n.Name] = e
	}

	for name, why := range next.harmfulPeers(own) {
		refused[name] = why
		delete(next, name)
	}
	for name, why := range d.duplicates(next, own) {
		refused[name] = why
		delete(next, name)
	}
	return next, refused
}

func (e entry) expired(grace time.Duration, now time.Time) bool {
	return !e.missing.IsZero() && now.Sub(e.missing) >= grace
}

// duplicates returns the nodes of next that claim the key of another. The one that has it in d keeps it.
func (d directory) duplicates(next directory, own []publicKey) map[string]string {
	claimants := map[wireguard.PublicKey][]string{}
	for name, e := range next {
		for _, k := range e.Record.Keys {
			if !slices.Contains(claimants[k.Key], name) {
				claimants[k.Key] = append(claimants[k.Key], name)
			}
		}
	}

	refused := map[string]string{}
	for key, names := range claimants {
		slices.Sort(names)
		for i, name := range names {
			if len(names) > 1 && !d[name].Record.claims(key) {
				refused[name] = "it has published the same key as node " + names[(i+1)%len(names)]
			}
		}
	}

	for _, k := range own {
		for _, name := range claimants[k.Key] {
			refused[name] = "it has published the same key as this node"
		}
	}
	return refused
}

// newest returns the generation of the cluster; 0: no other node has a key.
func (d directory) newest() (newest generation) {
	for _, e := range d {
		newest = max(newest, e.Record.newest())
	}
	return newest
}

func (e entry) equal(o entry) bool {
	a, b := e.Record, o.Record
	return e.Endpoint == o.Endpoint && a.Mode == b.Mode && a.Port == b.Port && a.Moved == b.Moved && slices.Equal(a.Keys, b.Keys)
}
