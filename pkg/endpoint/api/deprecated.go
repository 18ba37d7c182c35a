package api

import (
	"github.com/weirnet/weir/pkg/endpoint/id"
)

// Deprecated: Use id.Attachment.
func (r Request) Key() string { return id.Attachment(r.ContainerID, r.ContainerInterface) }
