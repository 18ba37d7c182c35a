package api

import (
	"context"
	"errors"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/encryption"
)

// encrypter is encryption.Manager.
type encrypter interface {
	Status() *encryption.Status
	Rotate() (generation int, err error)
}

// GetEncryption returns the state of this node's keys and paths.
func (h *Handlers) GetEncryption(context.Context, gen.GetEncryptionRequestObject) (gen.GetEncryptionResponseObject, error) {
	if h.src.Encryption == nil {
		return nil, notReady("encryption")
	}

	s := h.src.Encryption.Status()
	out := gen.GetEncryption200JSONResponse{
		Mode:       string(s.Mode),
		Leaving:    s.Leaving,
		Store:      s.Store,
		Generation: s.Generation,
		PublicKey:  s.PublicKey,
		Rotating:   s.Rotating,
		WaitsFor:   s.WaitsFor,
		Problems:   s.Problems,
	}

	for _, p := range s.Peers {
		peer := gen.EncryptionPeer{
			Node:          p.Node,
			State:         p.State.String(),
			Problem:       p.Problem,
			Generation:    p.Generation,
			PublicKey:     p.PublicKey,
			LastHandshake: p.LastHandshake,
			Received:      p.Received,
			Sent:          p.Sent,
		}
		if p.Endpoint.IsValid() {
			peer.Endpoint = p.Endpoint.String()
		}
		out.Peers = append(out.Peers, peer)
	}
	return out, nil
}

// RotateKeys begins a rotation.
func (h *Handlers) RotateKeys(context.Context, gen.RotateKeysRequestObject) (gen.RotateKeysResponseObject, error) {
	if h.src.Encryption == nil {
		return nil, notReady("encryption")
	}
	generation, err := h.src.Encryption.Rotate()
	if errors.Is(err, encryption.ErrNotNow) {
		return nil, v1.NewError(v1.CodeConflict, err, "see weir encryption status")
	}
	return gen.RotateKeys200JSONResponse{Generation: generation}, err
}

// encryptedPeers returns the paths by node.
func (h *Handlers) encryptedPeers() map[string]encryption.Peer {
	peers := map[string]encryption.Peer{}
	if h.src.Encryption != nil {
		for _, p := range h.src.Encryption.Status().Peers {
			peers[p.Node] = p
		}
	}
	return peers
}
