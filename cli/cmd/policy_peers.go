package cmd

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
)

// peerFlags lets a command that has the flags of input read the other clusters of a mesh.
func (in *input) peerFlags(c *cobra.Command) *cobra.Command {
	in.parsed.Peers = map[string]string{}

	defer groupFlags(c.Flags(), inputFlagGroup)()
	c.Flags().Var(peerPaths(in.parsed.Peers), "peer", "another cluster of the mesh, given as `NAME=PATH`; may be repeated")
	c.Flags().StringVar(&in.parsed.KnownAs, "known-as", "", "with --peer, the `NAME` by which the peers know this cluster (default: as the objects or directories say)")
	return c
}

// peerPaths is the value of --peer.
type peerPaths map[string]string

func (p peerPaths) String() string { return strings.Join(slices.Sorted(maps.Keys(p)), ",") }
func (p peerPaths) Type() string   { return "peer" }

func (p peerPaths) Set(text string) error {
	name, path, _ := strings.Cut(text, "=")
	switch {
	case path == "":
		return errors.New("give NAME=PATH, such as west=clusters/west")
	case p[name] != "":
		return errors.New("another peer has this name, so choose a different one")
	case folder.IsStream(path):
		return errors.New("a peer cannot be read from a pipe; write its objects to a file")
	}
	p[name] = path
	return gate.CheckClusterName(name)
}
