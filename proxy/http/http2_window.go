package http

import (
	"math"
	"sync"
)

// maxDebt is small enough that what the server may send beyond the window fits into a socket's buffer.
const maxDebt = 32 << 10

// clientWindow follows the flow control of a client's connection. The bodies of denials use bytes that the server
// still counts as its own. That debt is taken from the client's next updates. Without it, nothing waits or changes here.
type clientWindow struct {
	mu         sync.Mutex
	grown      sync.Cond
	free, debt int64
}

func newClientWindow() *clientWindow {
	w := &clientWindow{free: initialWindow}
	w.grown.L = &w.mu
	return w
}

// borrow reports whether the proxy may send n bytes.
func (w *clientWindow) borrow(n int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if int64(n) > min(w.free, maxDebt-w.debt) {
		return false
	}
	w.free -= int64(n)
	w.debt += int64(n)
	return true
}

// grow takes an update of the client, and returns the server's part of it.
func (w *clientWindow) grow(n uint32) uint32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	repaid := min(w.debt, int64(n))
	w.free += int64(n)
	w.debt -= repaid
	w.grown.Signal()
	return n - uint32(repaid)
}

// take is for a frame of the server that counts length bytes, of which data can be split off. It returns length,
// or a smaller number of bytes of data. Only with wait is that number never 0.
func (w *clientWindow) take(length, data int, wait bool) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		n := length
		if w.debt > 0 && int64(length) > w.free {
			n = min(data, int(w.free))
		}
		if n > 0 || n == length || !wait {
			w.free -= int64(n)
			return n
		}
		w.grown.Wait()
	}
}

// abandon ends all waiting, because no update can come.
func (w *clientWindow) abandon() { w.grow(math.MaxUint32) }
