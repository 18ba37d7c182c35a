package wireguard

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// Probe returns the implementation that Ensure would use, or ErrUnsupported. It changes nothing in
// the caller's namespace.
func Probe() (implementation string, _ error) {
	userspace := 0
	for slot := range Slots {
		d, err := Find(slot)
		if err != nil {
			return "", err
		}
		if d != nil && !d.inKernel() {
			userspace++
		}
	}

	if userspace == Slots {
		return "wireguard-go", nil
	}
	return "the kernel", ProbeKernel()
}

// ProbeKernel makes a device in a namespace of its own.
func ProbeKernel() error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine, and the namespace with the thread
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("make a network namespace: %w", err)
			return
		}
		done <- addLink(Name(0))
	}()
	return <-done
}
