// Package userfiles saves changes to files that belong to a user, such as the policies in a repository.
//
// Save first writes every new text beside its file, and only then renames them. So a full disk or a missing right
// changes no file, and a reader never sees half of one. If a rename fails, the earlier ones are undone.
//
// A file keeps its mode and owner, and a symbolic link keeps leading to it. What cannot be kept is refused: the owner
// of another user's file, and the other names of a hard link. What root creates gets the owner of its directory.
package userfiles
