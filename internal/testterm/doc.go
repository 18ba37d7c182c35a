// Package testterm gives a test a real pseudo-terminal, because weir prints some answers in another form on a terminal than into a pipe.
package testterm
