package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"net"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/service/speaker"
)

const (
	// protocol goes into the key. So a release that changes the meaning of a field changes this name, and older ones stay silent.
	protocol = "weir roll call 1"
	// partSize bytes of claims fit into a packet of 1,280 bytes, with the longest name of a node and all headers.
	partSize = 500
)

// message is a question, or a part of an answer. Speakers of different releases exchange it as JSON.
type message struct {
	Node   string `json:"node"`
	Serial uint64 `json:"serial"` // of the question
	speaker.Standing

	Question *question `json:"question,omitempty"`
	Answer   *part     `json:"answer,omitempty"`
}

type question struct {
	Trouble  string `json:"trouble,omitempty"`
	Equals   bool   `json:"equals,omitempty"`   // they are asked too
	Silenced uint64 `json:"silenced,omitempty"` // changes whenever the asker stops answering ARP in favour of a rival
}

type part struct {
	Index int `json:"index"`
	Count int `json:"count"`
	// Claims has a byte of flags and the bytes of the address for each.
	Claims []byte `json:"claims,omitempty"`
}

// The flags of a claim.
const (
	flagBGP = 1 << iota
	flagIPv6
)

// split packs claims into at least one part. Equal claims give equal parts.
func split(claims map[speaker.Claim]bool) []part {
	var records [][]byte
	for c := range claims {
		var flags byte
		if c.BGP {
			flags |= flagBGP
		}
		if c.Addr.Is6() {
			flags |= flagIPv6
		}
		records = append(records, append([]byte{flags}, c.Addr.AsSlice()...))
	}
	slices.SortFunc(records, bytes.Compare)

	packed := [][]byte{nil}
	for _, record := range records {
		if len(packed[len(packed)-1])+len(record) > partSize {
			packed = append(packed, nil)
		}
		packed[len(packed)-1] = append(packed[len(packed)-1], record...)
	}

	parts := make([]part, len(packed))
	for i := range packed {
		parts[i] = part{Index: i, Count: len(packed), Claims: packed[i]}
	}
	return parts
}

// unpack returns the claims up to the first that it does not understand.
func unpack(packed []byte) (claims []speaker.Claim) {
	for len(packed) > 0 {
		flags := packed[0]
		end := 1 + net.IPv4len
		if flags&flagIPv6 != 0 {
			end = 1 + net.IPv6len
		}
		if flags > flagBGP|flagIPv6 || len(packed) < end {
			break
		}

		addr, _ := netip.AddrFromSlice(packed[1:end])
		claims = append(claims, speaker.Claim{Addr: addr, BGP: flags&flagBGP != 0})
		packed = packed[end:]
	}
	return claims
}

// sealer encrypts messages, because the clients' link carries them too.
type sealer struct{ aead cipher.AEAD }

func newSealer(key string) sealer {
	sum := sha256.Sum256([]byte(protocol + key))
	block, _ := aes.NewCipher(sum[:])              // the length is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block) // and the cipher is AES
	return sealer{aead}
}

func (s sealer) seal(m message) []byte {
	text, _ := json.Marshal(m) // it has only plain fields
	return s.aead.Seal(nil, nil, text, nil)
}

func (s sealer) open(sealed []byte) (m message, ok bool) {
	text, err := s.aead.Open(nil, nil, sealed, nil)
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	return m, err == nil
}
