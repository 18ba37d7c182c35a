// Package nldump lists the objects of rtnetlink while other software changes them.
//
// The kernel sends a long list in several messages, and marks it as interrupted if an object came
// or went between two of them. Such a list may lack objects that were there all the time, so it is
// never returned: the dump is repeated. A listed link can still be gone at the next call, which
// IsLinkGone recognises.
package nldump
