// Package amend changes the policies in a user's folder. All commands that add, replace or remove rules use it.
//
// A text does not say what it deploys: it may be a patch, an example, or a base that an overlay changes. So Open has the
// folder rendered, and only a document from which a deployed policy comes can be edited. Add, Suggest and Remove edit
// the texts in memory. Save renders a copy with these edits, and writes them only if the deployed policies then differ
// in just the way in which the edited documents do. Otherwise it returns a Refusal, which has the rules.
//
// A census knows only one cluster, but a file may serve several. So Remove takes a rule away only on evidence of what else
// in the repository uses its file (evidence.go).
//
// # Neighbours
//
// Packages denials and suggest find the rules, and cli/internal/workspace renders. Package yamledit keeps the rest
// of each text, clauses compares the renderings, and userfiles writes all files or none.
//
// # Rules
//
// Templates are never changed. A file keeps its encoding and its line ends.
package amend
