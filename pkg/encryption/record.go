package encryption

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

const (
	formatVersion = 1 // of records and of both files
	// MaxRecordBytes is far more than a record has.
	MaxRecordBytes = 4096
	maxGeneration  = 1 << 30
)

// generation counts the keys of a cluster, from 1.
type generation int

func (g generation) slot() int { return int(g-1) % wireguard.Slots }

// record is what a node publishes.
type record struct {
	Version int         `json:"version"`
	Mode    Mode        `json:"mode"`
	Port    uint16      `json:"port,omitempty"`  // see Settings; 0 if the mode is off
	Keys    []publicKey `json:"keys,omitempty"`  // the oldest first; none only if the mode is off
	Moved   generation  `json:"moved,omitempty"` // the node sends by no older key
}

type publicKey struct {
	Generation generation          `json:"generation"`
	Key        wireguard.PublicKey `json:"publicKey"`
}

func parseRecord(text string) (r record, _ error) {
	if len(text) > MaxRecordBytes {
		return record{}, fmt.Errorf("it has more than %d bytes", MaxRecordBytes)
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return record{}, err
	}
	return r, r.validate()
}

func (r record) validate() error {
	switch {
	case r.Version != formatVersion:
		return fmt.Errorf("it has the format version %d, and this agent reads version %d", r.Version, formatVersion)
	case !r.Mode.On() && r.Mode != Off:
		return errors.New("its mode is not known")
	case (r.Mode.On() && len(r.Keys) == 0) || r.claims(wireguard.PublicKey{}):
		return errors.New("it lacks a key")
	}

	var generations []generation
	for _, k := range r.Keys {
		generations = append(generations, k.Generation)
	}
	return checkGenerations(generations)
}

// checkGenerations makes sure that the keys of a node fit into its devices.
func checkGenerations(all []generation) error {
	if len(all) > wireguard.Slots {
		return fmt.Errorf("it has %d keys", len(all))
	}
	for i, g := range all {
		clashes := i > 0 && (g < all[0] || g.slot() == all[0].slot())
		if g < 1 || g > maxGeneration || clashes {
			return fmt.Errorf("no node can have keys of the generations %v", all)
		}
	}
	return nil
}

func (r record) String() string {
	text, _ := json.Marshal(r) // all its fields can be encoded
	return string(text)
}

// newest returns the generation of the record's last key, or 0 if it has none.
func (r record) newest() generation {
	if len(r.Keys) == 0 {
		return 0
	}
	return r.Keys[len(r.Keys)-1].Generation
}

func (r record) key(g generation) (wireguard.PublicKey, bool) {
	for _, k := range r.Keys {
		if k.Generation == g {
			return k.Key, true
		}
	}
	return wireguard.PublicKey{}, false
}

func (r record) has(g generation) bool {
	_, ok := r.key(g)
	return ok
}

func (r record) claims(key wireguard.PublicKey) bool {
	return slices.ContainsFunc(r.Keys, func(k publicKey) bool { return k.Key == key })
}
