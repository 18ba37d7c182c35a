package wire

import (
	"fmt"
	"net"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

const sendTimeout = 5 * time.Second

// format is that of encoding/json, without its second pass over the input.
var format = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false))

// Conn sends and receives messages. Any goroutine may Send; only one may Receive.
type Conn struct {
	net.Conn
	decoder *jsontext.Decoder
}

// NewConn takes over c.
func NewConn(c net.Conn) *Conn { return &Conn{c, jsontext.NewDecoder(c, format)} }

// Send writes m. If that fails or takes more than 5 seconds, it closes the connection,
// because a part of the message may have been written.
func (c *Conn) Send(m Message) error {
	line, err := json.Marshal(m, format)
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
	err = json.UnmarshalDecode(c.decoder, &m)
	return m, err
}
