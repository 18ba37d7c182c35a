// Package lastgood stores on disk which objects of the sources are in force.
//
// # What
//
// A Store holds the text of the last good version of every file of the sources and
// of every policy put through the API, and the Index: which objects are in force,
// from which source and file, and which pods each policy selects. The index is
// kept apart from the texts and in several places, so that an object whose text is
// damaged is still known.
//
// # Neighbours
//
// pkg/source/filesource decides what is in force, writes it here first, and reads it here
// at a start. daemon/cmd says where: DATA-DIR/sources, DATA-DIR/policies and
// DATA-DIR/policies.copy, and a copy of the index in the state directory.
//
// # Rules
//
//   - Only the index decides: a text that it does not name is not in force, and the next
//     Commit removes it. So a deletion is complete once the index is written, even if the
//     text still exists.
//   - A text is on disk before the index names it, and stays until an index without it is
//     on disk.
//   - A text whose checksum differs from the one in the index is damaged. A policy of the
//     API is stored twice, and each copy can restore the other. The second copy is
//     written after the index; until then it is the version that was in force before.
//     A mark beside the first copy tells such a difference from damage.
//   - Amend changes the index by a line in a journal, which names the checksum of the index that it
//     continues. So a journal never applies to an index that another release has written since.
//   - MarkOutdated says that the API server's objects in force are newer than the index.
//   - A damaged file is set aside. It never prevents a start.
//
// # After a restart
//
// Open reads the newest undamaged index. Lost reports whether there was an index but no
// copy of it can be read.
//
// # Try it
//
//	go test ./pkg/source/lastgood
package lastgood
