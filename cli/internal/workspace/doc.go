// Package workspace reads the input of the commands that need no agent. What a path deploys depends on the flags, on
// its .weir.yaml and, in a comparison, on the other side. This package joins the three, so that no check has to.
//
// Open returns a Side: folders, files or streams that are read together. A Side renders its repository once, and gives
// the objects as a snapshot (Load) or as a world that can be judged (Read).
//
// OpenPair, OpenChange and OpenApplied return a Pair: the two sides of a comparison. They check out git revisions
// (revision.go) and decide which settings count for which side (settings.go). A Pair also finds the changes that its
// sides cannot show, and the other environments that a change touches (compare.go).
// Both sides run the command that the base has in its setting render (command.go).
//
// Each Side has a further Side for each peer of its mesh (peers.go). Read joins their worlds.
//
// # Neighbours
//
// cli/cmd fills the Options from flags. cli/internal/ci judges a Pair. internal/offline/repo renders, and cli/folder
// turns the objects into a world. internal/offline/changes finds what the objects of a Pair cannot show.
//
// # Rules
//
// Options never change. To read in another way, a caller derives a new Side or Pair, as with Pair.Quiet.
// The package knows no flag library, and prints nothing: warnings go to Options.Warn.
// What may hold a policy and was not read is a gap. A gate must refuse gaps; see Side.ReadComplete.
//
// # Try it
//
//	bin/weir policy diff examples/ci/base examples/ci/green
package workspace
