package wire

import (
	"encoding/json"
	"fmt"
	"net"
	"time"
)

const sendTimeout = 5 * time.Second

// Conn sends and receives messages. Any goroutine may Send; only one may Receive.
type Conn struct {
	net.Conn
	decoder *json.Decoder
}

// NewConn takes over c.
func NewConn(c net.Conn) *Conn { return &Conn{c, json.NewDecoder(c)} }

// Send writes m. If that fails or takes more than 5 seconds, it closes the connection,
// because a part of the message may have been written.
func (c *Conn) Send(m Message) error {
	line, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode a message: %w", err)
	}
	timer := time.AfterFunc(sendTimeout, func() { c.Close() })
	defer timer.Stop()
	if _, err := c.Write(append(line, '\n')); err != nil {
		c.Close()
		return fmt.Errorf("send a message: %w", err)
	}
	return nil
}

// Receive waits for the next message. After an error the connection is unusable.
func (c *Conn) Receive() (m Message, err error) {
	err = c.decoder.Decode(&m)
	return m, err
}
