// Package amend changes the policies in a user's folder. All commands that add, replace or remove rules use it.
//
// A text does not say what it deploys: it may be a patch, an example, or a base that an overlay changes. So Open has
// the folder rendered, and only a document from which a deployed policy comes can be edited. Add, Suggest and Remove
// edit the texts in memory. Folder.Save renders a copy with these edits, and writes them only if the deployed policies
// then differ in just the way in which the edited documents do. Otherwise it returns a Refusal, which has the rules.
//
// offline/denials and offline/suggest find the rules, offline/workspace renders, and pkg/policy/clauses compares the
// renderings. offline/yamltext keeps the rest of each text.
//
// # Removing rules
//
// A Census tells the workloads that are gone from those that are only idle. A workload is gone if no pod, no template
// and no recorded connection matches its selector. Removing a rule can cause an outage, so each doubt counts as "not
// gone":
//
//   - Only a selector for one namespace of the own cluster can be gone. Any other may be waiting for future namespaces.
//   - A namespace that would have to be guessed is UnknownNamespace, in which nothing is gone.
//   - Only the labels that name the workload count. A record lacks those of a release, and a template those that a
//     controller adds.
//   - In a namespace that exists, it must name a workload. A rule for all pods, or for a label by which pods opt in,
//     stays.
//
// A census knows only one cluster, but a file may serve several. So Remove takes a rule away only on evidence of what
// else in the repository uses its file (evidence.go).
//
// # Writing files
//
// The function Save writes all files or none. It first writes every new text beside its file, and only then renames
// them. So a full disk or a missing right changes no file, and a reader never sees half of one. If a rename fails, the
// earlier ones are undone.
//
// Templates are never changed. A file keeps its encoding, its line ends, its mode and its owner, and a symbolic link
// keeps leading to it. What cannot be kept is refused: the owner of another user's file, and the other names of a hard
// link. What root creates gets the owner of its directory.
package amend
