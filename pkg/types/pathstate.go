package types

// PathState says how packets travel. Only PathPlain lets one leave unencrypted.
type PathState uint8

// The states.
const (
	PathNone      PathState = iota // encryption is off, or the packets do not leave the node
	PathEncrypted                  // by WireGuard
	PathWaiting                    // for a handshake
	PathClosed                     // there is no key that both nodes can use
	PathPlain
)

// PathStates returns the states of a path to another node.
func PathStates() []PathState { return []PathState{PathEncrypted, PathWaiting, PathClosed, PathPlain} }

// String is empty for PathNone.
func (s PathState) String() string {
	return [...]string{"", "encrypted", "waiting", "closed", "plain"}[s]
}

// Explanation returns a line for people; it is empty for PathNone.
func (s PathState) Explanation() string {
	return [...]string{
		PathEncrypted: "path: encrypted by WireGuard",
		PathWaiting:   "path: no packet passes before a WireGuard handshake; see weir encryption status",
		PathClosed:    "path: no packet passes, because it cannot be encrypted; see weir encryption status",
		PathPlain:     "path: not encrypted",
	}[s]
}
