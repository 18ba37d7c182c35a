package encryption

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const keysFile = "private-keys.json"

// keyring has the keys of this node, the oldest first: one, or two during a rotation.
type keyring []privateKey

type privateKey struct {
	generation generation
	key        wireguard.PrivateKey
}

// storedKeys names the node, so that a cloned disk gets keys of its own.
type storedKeys struct {
	Version int         `json:"version"`
	Node    string      `json:"node"`
	Keys    []storedKey `json:"keys"`
}

type storedKey struct {
	Generation generation `json:"generation"`
	PrivateKey string     `json:"privateKey"`
}

// loadKeyring returns no keys if the file is missing, damaged, or that of another node.
func loadKeyring(s Settings) (keys keyring, damage *atomicfile.Damage) {
	damage = atomicfile.Load(filepath.Join(s.dir(), keysFile), func(text []byte) (err error) {
		keys, err = parseKeyring(text, s.Node)
		return err
	})
	return keys, damage
}

func parseKeyring(text []byte, node string) (keys keyring, _ error) {
	var file storedKeys
	if json.Unmarshal(text, &file) != nil || file.Version != formatVersion || len(file.Keys) == 0 { // the error could quote a key
		return nil, errors.New("it is no list of keys")
	}
	if file.Node != node {
		return nil, nil
	}

	var generations []generation
	for _, k := range file.Keys {
		key, err := wireguard.ParsePrivateKey(k.PrivateKey)
		if err != nil {
			return nil, err
		}
		keys = append(keys, privateKey{k.Generation, key})
		generations = append(generations, k.Generation)
	}

	if err := checkGenerations(generations); err != nil {
		return nil, err
	}
	return keys, nil
}

func (keys keyring) save(s Settings) error {
	file := storedKeys{Version: formatVersion, Node: s.Node}
	for _, k := range keys {
		file.Keys = append(file.Keys, storedKey{k.generation, k.key.Reveal()})
	}
	if err := writeFile(s, keysFile, file); err != nil {
		return fmt.Errorf("store the private key: %w", err)
	}
	return nil
}

func writeFile(s Settings, name string, content any) error {
	text, err := json.Marshal(content)
	if err == nil {
		err = atomicfile.Private(s.dir(), 0o700)
	}
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(filepath.Join(s.dir(), name), text, 0o600)
}

// with returns the keys after a new one has taken the device of its generation.
func (keys keyring) with(g generation) (next keyring, _ error) {
	key, err := wireguard.GenerateKey()
	if err != nil {
		return nil, err
	}

	for _, k := range keys {
		if k.generation.slot() != g.slot() {
			next = append(next, k)
		}
	}
	return append(next, privateKey{g, key}), nil
}

// newest returns the generation of the last key, or 0 if there is none.
func (keys keyring) newest() generation {
	if len(keys) == 0 {
		return 0
	}
	return keys[len(keys)-1].generation
}

func (keys keyring) rotating() bool { return len(keys) > 1 }

func (keys keyring) public() (out []publicKey) {
	for _, k := range keys {
		out = append(out, publicKey{k.generation, k.key.Public()})
	}
	return out
}
