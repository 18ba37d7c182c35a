package a

import "os"

func Read() ([]byte, error) { return os.ReadFile("state.json") }
