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
//
// # Try it
//
//	go test ./pkg/offline/format
package format
