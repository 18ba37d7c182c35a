package ipcache

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/maps/ipcachemap"
)

// fixedMap is a kernel's map that can only be read.
type fixedMap struct {
	kernelMap
	entries map[netip.Prefix]ipcachemap.Entry
}

func (m fixedMap) Each(fn func(netip.Prefix, ipcachemap.Entry)) error {
	for p, e := range m.entries {
		fn(p, e)
	}
	return nil
}

func TestEverySingleDifferenceKeepsTheDoubt(t *testing.T) {
	all, a, b := everythings[0], netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/9")
	for what, entries := range map[string]map[netip.Prefix]ipcachemap.Entry{
		"none":                {all: closed, a: closed},
		"changed":             {all: closed, a: {}},
		"missing":             {all: closed},
		"the family's is off": {a: closed},
		"replaced":            {all: closed, b: closed},
		"added":               {all: closed, a: closed, b: closed},
		"no prefix":           {all: closed, {}: closed},
	} {
		c := New(Config{Kernel: fixedMap{entries: entries}})
		c.inKernel(all, &closed)
		c.inKernel(a, &closed)
		c.Check()
		same, err := c.confirm()
		require.NoError(t, err)
		require.Equal(t, what == "none", same, what)
		require.Equal(t, !same, c.doubted, what)
	}
}
