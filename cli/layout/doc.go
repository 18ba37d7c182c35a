// Package layout gives the answers of weir one form: the result first, then the evidence with one fact on a line, and
// last at most one hint. Callers fill in fields, so no code has to take a finished sentence apart.
//
// Lines are wrapped only for a terminal, because scripts search for whole lines. A width of 0 stands for a pipe or a file.
// Table fits rows of text to that width, and Grid fits a truth table, whose cells are shorter than the names of its columns.
package layout
