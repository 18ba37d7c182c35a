// Package yamltext reads, edits and formats the YAML of a user's repository. It is pure, and it reads each changed text
// again to check that its meaning is the intended one.
//
// # Reading
//
// A repository holds objects of any kind, values and patches, so documents are read without a schema. They stay trees
// of nodes, which also keep their lines. pkg/policy/k8s decodes the known kinds strictly.
//
// ParseObjects returns the documents of a text, and Field and EachScalar look into them (object.go). policies.go
// recognises policies, also inside templates and other objects. text.go searches a file before it is parsed. Aliases
// are expanded within a budget, so no walk of a document is endless. UTF8 decodes a file for every offline reader, and
// EncodingOf lets an editor write it back as it was.
//
// # Editing
//
// An edit keeps every other byte. YAML libraries write a whole text anew, so they only give the positions. Item adds an
// item to a list, and makes the list if it is missing. Document adds a document at the end. The new text follows its
// neighbours in indentation, line ends, and block or flow style. Remove takes an item away.
//
// The result must mean the old text with just that change. Otherwise the error is ErrNoPlace. Nothing is changed below
// an anchor, because its aliases would change too.
//
// # Formatting
//
// Format writes the canonical form of "weir policy fmt". It indents by two spaces, puts the fields of policies into
// their usual order, writes mappings in block form and removes needless quotes. It keeps every comment and the order of
// lists and labels. In objects of other kinds it orders only the top-level fields, and a value in one line stays in one
// line. Documents that hold only comments stay, and the "# Source:" line of Helm stays at the top of its document.
//
// A policy that would lose a comment or a value is refused; another such object is left as it is. A second formatting
// changes nothing.
package yamltext
