// Package exitmap holds the programs that take outside traffic around the stack (weir_exits), and
// their configuration (weir_exitconfig).
//
// The programs have an array of their own, so that only a node with the setting loads them. A jump
// into an empty slot does nothing.
package exitmap
