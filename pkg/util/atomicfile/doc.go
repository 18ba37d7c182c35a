// Package atomicfile replaces files atomically, and loads them again as state. All packages that store state in files
// use it. The exception is "weir policy fmt", of which several processes may write at once.
//
// Write, Stream and WriteSync replace the content of a file: a reader sees the old content or the new one, never a
// part. AppendSync appends to a file, for readers that tolerate a part of the last write. Load reads a state file. If
// it cannot be used, it is set aside under another name (SetAside); ListAside finds it until somebody removes it. Dir,
// DirSync and Private make directories for state.
//
// Stat, Locked and BeingWritten report facts about a file that package os does not have on all systems. With them, the
// packages of the command compile for macOS and Windows.
//
// # Versions
//
// CheckVersion reads the version of a stored JSON file without knowing its format, so that a program can refuse the
// file of a newer release before it takes it for a damaged one. A file of a newer version is not read, renamed or
// replaced.
//
// The version is the member "version" of the JSON object at the start of the file. A file without it, such as an array,
// has version 1. So every later format begins with such an object. daemon/cmd checks the agent's files before any
// module opens one. The proxy, the lab and the queue of deletions check each file when they read it.
//
// # Rules
//
//   - Damaged state never prevents a start: the reader continues without it, reports it, and rebuilds it from other
//     sources.
//   - A file has one writer at a time, except with WriteShared, and its folder must exist.
//   - A file of Write survives the death of the process. A file of WriteSync or AppendSync also survives a power cut,
//     if its folder was made by DirSync or Private.
//   - State that must survive a reboot is written by WriteSync before it comes into force; test/arch lists the source
//     files that write in another way, with the reason.
//
// # After a restart
//
// A killed process may leave its temporary file. The next Load or write of the same file removes it. Code that lists a
// folder must skip names that end in TempSuffix.
package atomicfile
