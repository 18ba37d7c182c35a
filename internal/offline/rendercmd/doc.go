// Package rendercmd runs the command with which a repository prints its objects. Only a tool such as helmfile
// knows where its values go, so Weir reads the tool's output instead of its input.
//
// A Runner runs the command. MatchNames pairs the workloads of two outputs, whose names may hold the time.
// Helm does not print the namespace of a release, so a command may also write into a folder for each namespace (parts.go).
//
// # Neighbours
//
// cli/internal/workspace decides whose command runs. internal/offline/repo takes the objects for a root.
//
// # Rules
//
// This is no sandbox: the command can do all that the user can. The cleared environment and the limits only prevent accidents.
package rendercmd
