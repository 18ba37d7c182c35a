package bpf

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/util/fault"
)

// Operations that change a map.
const (
	OpUpdate = "update"
	OpDelete = "delete"
)

// WriteObserver gets the kernel's name of a map, an operation and its error. It must not wait.
type WriteObserver func(name, operation string, err error)

var writeObserver atomic.Pointer[WriteObserver]

// ObserveWrites sets the one observer of this process's calls of Update, Delete and Counted.
func ObserveWrites(o WriteObserver) { writeObserver.Store(&o) }

// Counted reports the result of a write to the observer, and returns it. A key that is already
// deleted, or already created, does not count as a failure.
func Counted(m *ebpf.Map, operation string, err error) error {
	fault.After(operation, m)
	if observe := writeObserver.Load(); observe != nil {
		_, name, _ := strings.Cut(m.String(), "(") // Type(name)#descriptor; Info would cost system calls
		name, _, _ = strings.Cut(name, ")")
		failure := err
		if errors.Is(err, ebpf.ErrKeyNotExist) || errors.Is(err, ebpf.ErrKeyExist) {
			failure = nil
		}
		(*observe)(name, operation, failure)
	}
	return err
}
