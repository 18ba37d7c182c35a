// Package loader turns the embedded C sources into loaded programs: one
// compiled object per kind and shape, whose bodies are loaded once, and one pair of
// tiny entry programs per endpoint.
//
// # What
//
// fetchOrCompile finds the object of a shape (built in, in memory, on disk, or
// by clang, at most one compile per hash at a time). Load puts the shape's
// bodies into the kernel once and loads a copy of the two entry programs with
// the endpoint's constants written into them. A Kind says which file an object is
// compiled from and which programs it has. If a kind has no entry programs, all devices
// share the bodies themselves; Shared returns them.
//
// # Neighbours
//
// Fed by datapath/orchestrator; it reads the sources and objects of bpf/ and
// the maps that the agent opened. The programs it returns go to datapath/attach.
//
// # Rules
//
//   - The hash of a shape is SHA-256 over the sources, the compiler flags, the kind
//     and the text of shape.h. Constants of an endpoint never reach it: wrap
//     replaces them by those of the template first.
//   - Config.UDPIdle is a constant of the bodies. It changes the name of their pins, but not that of the object.
//   - A program array is new per load of a shape, is filled before anybody gets
//     it, pinned before the first attach, and filled again only by Supersede and RepairArrays.
//   - An array of a former load keeps its pins, because closing its last user reference
//     empties it at once. ReleaseRetired takes the pins away when no entry program in the
//     kernel refers to the array any more and a grace period has passed since. The next
//     call of ReleaseRetired removes the pins of a kind without entry programs, because
//     the hook keeps an attached program.
//   - Programs are loaded without line information. Only a refused program is loaded
//     again with it, to write the log.
//
// # After a restart
//
// Compiled objects are in <state>/templates/<hash>/ beside a digest; one that
// does not match its digest is compiled again. A body is recognised by its pins
// in <root>/shapes/<hash>/ and reused if boot, program ids and map ids are those
// of <state>/shapes/<hash>/record.json. Otherwise its directory is set aside as
// <hash>-old-<n> and a new array is made. The users of an old array are read from the
// kernel (the map ids of all loaded programs), so nothing must be stored for this.
//
// A bpffs that is mounted over the first one hides the pins of a former agent. DetachHiddenLinks detaches those links,
// so that the new programs replace the old ones.
//
// # Try it
//
//	go test ./pkg/datapath/loader
//	go test -run '^$' -bench . ./pkg/datapath/loader
package loader
