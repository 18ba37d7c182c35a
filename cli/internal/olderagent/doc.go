// Package olderagent reads from the sentences of agents up to 0.5.0 what later agents send as fields, so that the rest
// of the CLI needs only the fields.
//
// The wordings here are those of the releases. They must not follow a change of today's messages.
package olderagent
