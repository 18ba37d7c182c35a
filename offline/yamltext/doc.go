// Package yamledit adds to a YAML text or removes from it, and keeps every other byte.
//
// Item adds an item to a list, and makes the list if it is missing. Document adds a document at the end.
// The new text follows its neighbours in indentation, line ends, and block or flow style. Remove takes an item away.
// UTF8 decodes a file for every offline reader, and EncodingOf lets an editor write it back as it was.
//
// # Neighbours
//
// Package amend edits policy files with it. YAML libraries write a whole text anew, so they only give the positions.
//
// # Rules
//
// Pure. The result is read again, and must mean the old text with just that change. Otherwise the error is ErrNoPlace.
// Nothing is changed below an anchor, because its aliases would change too.
//
// # JOIN internal/offline/manifests
//
// Package manifests reads YAML without a schema. A repository holds objects of any kind, values and patches,
// so documents stay trees of nodes, which also keep their lines.
//
// Parse returns the documents of a text, and Field and EachScalar look into them (object.go).
// policies.go recognises policies, also inside templates and other objects. text.go searches a file before it is parsed.
//
// # Neighbours
//
// offline/repo renders such documents, and offline/changes compares them.
// pkg/policy/k8s decodes the known kinds strictly.
//
// # Rules
//
// Aliases are expanded within a budget, so no walk of a document is endless.
//
// # JOIN pkg/offline/format
//
// Package format writes policy YAML in one canonical form.
//
// # What
//
// Format indents by two spaces, puts the fields of policies into their usual order,
// writes mappings in block form and removes needless quotes. It keeps every comment and
// the order of lists and labels. In objects of other kinds it orders only the top-level
// fields, and a value in one line stays in one line. Documents that hold only comments stay,
// and the "# Source:" line of Helm stays at the top of its document.
//
// # Neighbours
//
// "weir policy fmt" and "weir policy suggest" call it; policy/k8s reads the result.
//
// # Rules
//
// Pure. The result has the same meaning as the text: it is read again and compared, and a
// policy that would lose a comment or a value is refused; another such object is left as it
// is. A second formatting changes nothing.
package yamltext
