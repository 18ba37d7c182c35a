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
package yamledit
