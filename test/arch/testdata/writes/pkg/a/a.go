package a

import disk "os"

func Keep() error { return disk.WriteFile("state.json", nil, 0o600) }
