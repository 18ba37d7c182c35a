package fault

// Socket is the abstract unix socket, of type SOCK_SEQPACKET, on which a test listens. Each
// connection carries one point, such as "before station attach", and one answer.
const Socket = "@weir-fault-points"

// Kinds of steps.
const (
	Station = "station" // named by the station
	Undo    = "undo"    // a step of a deletion
	IPCache = "ipcache" // a write of the ipcache order
	Store   = "store"   // a call of the shared store
	Rename  = "rename"  // named by the path of the file
	Append  = "append"  // likewise
)

// Answers of a test. A test that wants a crash kills the process instead.
const (
	Pass = "pass"
	Fail = "fail" // Around returns an error
	Skip = "skip" // the step is left out and counts as done: a planted fault
)
