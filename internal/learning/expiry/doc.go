// Package expiry ends the policy of "weir policy learn" at its deadline.
//
// It stands between the sources and the repository, so the end needs no command, operator, API server or disk.
// The sources still hold the object, and give it again after a restart; its deadline then decides anew.
package expiry
