package api

import (
	"github.com/weirnet/weir/pkg/endpoint/id"
)

// Deprecated: Use id.Attachment.
func (r Request) Key() string { return id.Attachment(r.ContainerID, r.ContainerInterface) }

// Deprecated: Use EndpointAPI.
type Handlers = EndpointAPI

// Deprecated: Use NewEndpointAPI.
func NewHandlers(r reader, h historian, w writer) *Handlers { return NewEndpointAPI(r, h, w) }
