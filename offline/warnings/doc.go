// Package warnings orders the warnings of a suggestion and of a check by their harm, and gives each kind one line.
//
// A cluster has the same problem many times, and forty lines of one kind hide the one line of another.
// So a warning keeps its kind and its subject apart from its sentence, which is printed only if it stands alone.
package warnings
