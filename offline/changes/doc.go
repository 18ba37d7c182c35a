// Package changes accounts for each file that differs between two versions of a repository. A gate that compared only
// the rendered objects would pass whatever it failed to render.
//
// OtherEnvironments first renders the further roots, values and destinations that the change touches. Unread then gives
// each change that no rendering shows the first of these places that fits:
//
//	a chart       it is rendered with other values, or alone (alone.go, offline/chartalone)
//	a known name  a setting of policies or a selected label stops the gate, or is not judged (guesses.go, selection.go)
//	a rule        it is found by its shape, and is not judged (rules.go, offline/rulediff)
//	all else      the file is listed as not read, which passes but is no all-clear (rules.go)
//
// The values of remote charts (opaque.go) and the objects that the reader left out (leftout.go) go the same way.
//
// # Neighbours
//
// offline/workspace calls it. offline/repo reads and renders for it, and does not import it.
//
// # Rules
//
// Add no guess: the list of unread files is true without one, and guesses never end.
// Every file is read through a repo.Folder, which stays inside the repository.
//
// # Try it
//
//	bin/weir policy diff HEAD test/projects/testdata/loki
package changes
