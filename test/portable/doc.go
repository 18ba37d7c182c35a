// Command portable checks that packages and their tests would compile for another system, for "make vet-portable".
//
// It checks the types in their sources and generates no code. "go vet" would first compile each library for that
// system, which takes minutes. The soak builds the real programs for each platform.
//
//	go run ./test/portable -os windows ./cmd/weir
package main
