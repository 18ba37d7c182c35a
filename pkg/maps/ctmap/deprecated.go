package ctmap

import (
	"github.com/cilium/ebpf"
)

// Deprecated: Use Shown.
func (c *Map) FormerMap() *ebpf.Map { return c.shown.former }
