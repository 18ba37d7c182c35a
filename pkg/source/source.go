package source

import (
	"time"
)

// State of a file or folder.
type State string

// The states of a file or folder. In all but StateGood and StateNever, the former objects
// stay in force.
const (
	StateGood    State = "good"
	StateBroken  State = "broken"  // its content has errors
	StateNever   State = "never"   // broken, and no good version is in force
	StateHeld    State = "held"    // its folder is missing, empty or a different one than before
	StateGone    State = "gone"    // the file is gone; some of its objects are kept
	StateWaiting State = "waiting" // it may be incomplete (fewer objects than before, or open for writing), or needs new identities
	StateLost    State = "lost"    // broken or held, and the last good version cannot be read
)

// Folder describes the state of a source folder.
type Folder struct {
	Path  string // empty: policies put through the API
	State State
	Since time.Time // since when the state is not good
	Text  string    // what is wrong
	Files []File
}

// File describes the state of a file.
type File struct {
	Path     string
	State    State
	Since    time.Time
	Text     string
	LastGood time.Time // since when the version in force has been in force; zero: no version is
	Sum      string    // checksum of that version
	Kept     []string  // objects that are in force although they left the file
}
