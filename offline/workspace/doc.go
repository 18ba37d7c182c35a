// Package workspace reads the input of the commands that need no agent. What a path deploys depends on the flags, on
// its .weir.yaml and, in a comparison, on the other side. This package joins the three, so that no check has to.
//
// Open returns a Side: folders, files or streams that are read together. A Side renders its repository once, and gives
// the objects as a snapshot (Load) or as a world that can be judged (Read).
//
// OpenPair, OpenChange and OpenApplied return a Pair: the two sides of a comparison. They check out git revisions
// (revision.go) and decide which settings count for which side (settings.go). A Pair also finds the changes that its
// sides cannot show, and the other environments that a change touches (compare.go).
//
// Each Side has a further Side for each peer of its mesh (peers.go). Read joins their worlds.
//
// Only a tool such as helmfile knows where its values go, so Weir reads the tool's output instead of its input. A
// RenderRunner runs the command with which a repository prints its objects. Both sides run the command that the base
// has in its setting render (command.go). MatchNames pairs the workloads of two outputs, whose names may hold the time.
// Helm does not print the namespace of a release, so a command may also write into a folder for each namespace
// (parts.go).
//
// # Neighbours
//
// cli/cmd fills the Options from flags. offline/ci judges a Pair. offline/repo renders, and offline/folder turns the
// objects into a world. offline/changes finds what the objects of a Pair cannot show.
//
// # Rules
//
//   - Options never change. To read in another way, a caller derives a new Side or Pair, as with Pair.Quiet.
//   - The package knows no flag library, and prints nothing: warnings go to Options.Warn.
//   - What may hold a policy and was not read is a gap. A gate must refuse gaps; see Side.ReadComplete.
//   - A RenderRunner is no sandbox: the command can do all that the user can. The cleared environment and the limits
//     only prevent accidents.
//
// # Try it
//
//	bin/weir policy diff examples/ci/base examples/ci/green
package workspace
