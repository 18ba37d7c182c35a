package wireguard

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
)

const callTimeout = 10 * time.Second

// hanging has the names of the devices whose last call has not returned.
var hanging sync.Map

// call uses a client of wgctrl for one device. wgctrl has no time limits, and a stopped
// wireguard-go never answers, so at most one such call is left waiting for each device.
func call[T any](name string, use func(*wgctrl.Client) (T, error)) (none T, _ error) {
	errSilent := fmt.Errorf("no answer within %s; check its wireguard-go", callTimeout)
	if _, hangs := hanging.Load(name); hangs {
		return none, errSilent
	}

	client, err := wgctrl.New() // in the caller's namespace, and after the kernel has loaded its module
	if err != nil {
		return none, err
	}

	var result T
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = use(client)
		err = errors.Join(err, client.Close())
	}()

	select {
	case <-done:
		return result, err
	case <-time.After(callTimeout):
		hanging.Store(name, true)
		go func() {
			<-done
			hanging.Delete(name)
		}()
		return none, errSilent
	}
}
