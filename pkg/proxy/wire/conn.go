package wire

import (
	"encoding/json"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

const sendTimeout = 5 * time.Second

// Conn sends and receives messages. Any goroutine may Send; only one may Receive.
type Conn struct {
	net.Conn
	decoder *json.Decoder
	packing atomic.Int64 // of the peer
}

// envelope is a Message on the socket.
type envelope struct {
	Message
	Packing int    `json:"packing"`          // of the sender
	Packed  []byte `json:"packed,omitempty"` // instead of Log
}

// NewConn takes over c.
func NewConn(c net.Conn) *Conn { return &Conn{Conn: c, decoder: json.NewDecoder(c)} }

// Send writes m. If that fails or takes more than 5 seconds, it closes the connection,
// because a part of the message may have been written.
func (c *Conn) Send(m Message) error {
	e := envelope{Message: m, Packing: packing}
	if len(m.Log) > 0 && c.packing.Load() == packing {
		e.Log, e.Packed = nil, pack(m.Log)
	}
	line, err := json.Marshal(e)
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
func (c *Conn) Receive() (Message, error) {
	var e envelope
	err := c.decoder.Decode(&e)
	c.packing.Store(int64(e.Packing))
	if err == nil && e.Packed != nil {
		e.Log, err = unpack(e.Packed)
	}
	return e.Message, err
}
