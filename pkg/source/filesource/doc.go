// Package filesource watches the agent's folders of Kubernetes YAML, and keeps the policies put through the API.
//
// It reads files with pkg/source/manifest, decides which version of each is in force, and gives the changes to
// pkg/source/ingest. pkg/source/lastgood stores these versions on disk. pkg/source/cell starts it; the API puts and
// deletes policies through it, lists the sources and accepts them. Warnings go to pkg/health.
//
// # Rules
//
//   - A file that cannot be read changes nothing. A file is one unit: if a part of it is
//     wrong, the whole file stays at its last good version, also after a restart. Other
//     files are not affected. A file that held objects and now holds none is wrong.
//   - Changes of files are written to disk before they come into force. Those that
//     cannot be written do not come into force.
//   - If a policy names a label key that the filter leaves out, its file waits until
//     all identities have the key, and is stored only then. Meanwhile the file
//     counts as broken, and files that were deleted within a second of it stay in force.
//   - A missing file counts as deleted only if its folder is still the same one (same
//     device and inode; after a reboot: it still holds other files from before). A folder
//     is held as a whole if it is missing, is a different folder, or holds none of its
//     files any more. It is held until it is back or somebody accepts it (Accept,
//     EmptyMark). A folder that never held anything is read as empty; a folder that is no
//     longer configured is forgotten.
//   - If a file has fewer objects than before, it counts only after it was unchanged for
//     a second. Deleted files count only after no other file was deleted for a moment.
//     While a file of a folder is broken, an object that left another file is kept,
//     because it may have moved to the broken file. If the whole other file was deleted,
//     the object is kept only if the broken file contains its name.
//   - A policy that came through the API can only be deleted through the API.
//   - An object in force that can be read nowhere is Lost. Whoever asks the repository
//     for a policy must ask Lost first; if a lost object may select the pod, the policy
//     in the kernel stays.
//   - If two files hold the same object, the file whose name sorts first counts, and there
//     is a warning.
//   - Skipped objects do not count as objects of their file in the rules above.
//   - After an upgrade from an agent that did not read subfolders, they do not count until
//     somebody accepts the source.
//
// A scan looks at every file of the folders, but reads and applies only those that have changed.
//
// A mistake that is otherwise a warning makes its file wrong if it would break a working Service with a cluster IP.
//
// # Try it
//
//	go test ./pkg/source/filesource
package filesource
