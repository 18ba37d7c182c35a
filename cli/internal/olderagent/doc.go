// Package olderagent reads the outline of an explanation from its text, so that the rest of the CLI needs only the fields.
// An explanation has an outline of its own only if it was asked for with the parameter each.
package olderagent
