// Package stored reads the version of a stored JSON file without knowing its format, so that
// a program can refuse the file of a newer release before it takes it for a damaged one.
//
// The version is the member "version" of the JSON object at the start of the file. A file
// without it, such as an array, has version 1. So every later format begins with such an object.
//
// # Neighbours
//
// daemon/cmd checks the agent's files before any module opens one. The proxy, the lab and the
// queue of deletions check each file when they read it.
//
// # Rules
//
// A file of a newer version is not read, renamed or replaced.
package stored
