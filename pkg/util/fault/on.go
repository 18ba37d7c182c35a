//go:build faults

package fault

import (
	"errors"
	"fmt"
	"net"
	"time"
)

// patience limits the time for which a test can hold a process at a point.
const patience = time.Minute

var errInjected = errors.New("a test made this step fail")

// Around calls step between two fault points. A step that fails does not reach the second one.
func Around(kind, name string, step func() error) error {
	switch ask("before " + kind + " " + name) {
	case Fail:
		return errInjected
	case Skip:
		return nil
	}
	if err := step(); err != nil {
		return err
	}
	if ask("after "+kind+" "+name) == Fail {
		return errInjected
	}
	return nil
}

// After is a point after a step that has no point before it. A test can only kill there.
func After(kind string, object fmt.Stringer) { ask("after " + kind + " " + object.String()) }

func ask(point string) string {
	c, err := net.DialTimeout("unixpacket", Socket, patience)
	if err != nil {
		return Pass
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return Pass
	}
	if _, err := c.Write([]byte(point)); err != nil {
		return Pass
	}
	answer := make([]byte, 16)
	n, _ := c.Read(answer) // an empty answer passes
	return string(answer[:n])
}
