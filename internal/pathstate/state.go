package pathstate

// State says how packets travel. Only Plain lets one leave unencrypted.
type State uint8

// The states.
const (
	None      State = iota // encryption is off, or the packets do not leave the node
	Encrypted              // by WireGuard
	Waiting                // for a handshake
	Closed                 // there is no key that both nodes can use
	Plain
)

// All returns the states of a path to another node.
func All() []State { return []State{Encrypted, Waiting, Closed, Plain} }

// String is empty for None.
func (s State) String() string { return [...]string{"", "encrypted", "waiting", "closed", "plain"}[s] }

// Explanation returns a line for people; it is empty for None.
func (s State) Explanation() string {
	return [...]string{
		Encrypted: "path: encrypted by WireGuard",
		Waiting:   "path: no packet passes before a WireGuard handshake; see weir encryption status",
		Closed:    "path: no packet passes, because it cannot be encrypted; see weir encryption status",
		Plain:     "path: not encrypted",
	}[s]
}
