// Package settings holds the agent's settings, and changes some of them while it runs.
//
// # What
//
// A module calls Follow for each setting that it can change at run time. Change checks new
// values, stores them, and hands them to these modules.
//
// # Neighbours
//
// daemon/cmd gives the configured values. pkg/api serves GET /settings and PATCH /config.
//
// # Rules
//
// A change is on the disk before it is in force. If one value is wrong, nothing changes.
//
// # After a restart
//
// A change stays in force, unless the agent is started with another value for its setting than
// at the time of the change: the newer decision wins. A damaged file is set aside, and the
// configured values apply.
//
// # Try it
//
//	go test ./pkg/util/settings
//	weir config set deny-response reject
package settings
