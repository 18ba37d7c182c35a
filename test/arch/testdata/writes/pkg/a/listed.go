package a

import "os"

func Move() error { return os.Rename("a", "b") }
