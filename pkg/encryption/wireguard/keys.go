package wireguard

import (
	"errors"
	"fmt"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// PublicKey names a peer. Its text is that of the program wg.
type PublicKey wgtypes.Key

func (k PublicKey) String() string { return wgtypes.Key(k).String() }

// MarshalText implements encoding.TextMarshaler.
func (k PublicKey) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *PublicKey) UnmarshalText(text []byte) error { return parseKey((*wgtypes.Key)(k), text) }

// PrivateKey is the secret of a device. It holds a pointer, so that fmt cannot print it as part of another value.
type PrivateKey struct{ key *wgtypes.Key }

// GenerateKey returns a random key.
func GenerateKey() (PrivateKey, error) {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return PrivateKey{}, fmt.Errorf("generate a WireGuard key: %w", err)
	}
	return PrivateKey{&key}, nil
}

// Public returns the key that peers need.
func (k PrivateKey) Public() PublicKey { return PublicKey(k.key.PublicKey()) }

func (PrivateKey) String() string { return "(private key)" }

// Reveal returns the text for the key file.
func (k PrivateKey) Reveal() string { return k.key.String() }

// ParsePrivateKey reads a result of Reveal. Its error does not quote the text.
func ParsePrivateKey(text string) (PrivateKey, error) {
	key := new(wgtypes.Key)
	if err := parseKey(key, []byte(text)); err != nil {
		return PrivateKey{}, err
	}
	return PrivateKey{key}, nil
}

func parseKey(key *wgtypes.Key, text []byte) (err error) {
	*key, err = wgtypes.ParseKey(string(text))
	if err != nil || *key == (wgtypes.Key{}) {
		return errors.New("a key must be 32 bytes in base64, and not zero")
	}
	return nil
}
