package ipcache

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestARestoredEntryKeepsItsNumberUntilTheEndpointsAreKnown(t *testing.T) {
	low, high := pfx("203.0.113.0/25"), pfx("203.0.113.128/25")
	c, f := start(t)
	isShared := func() bool { return f.at("203.0.113.1").Identity == f.at("203.0.113.129").Identity }
	begin := func(leaders map[netip.Prefix]netip.Prefix) {
		c.ChangeSharedPrefixes(map[netip.Prefix]bool{low: false, high: false}, nil, leaders)
		run(t, c)
		sync1(t, c)
	}
	begin(nil)

	for _, leaders := range []map[netip.Prefix]netip.Prefix{{low: low, high: low}, nil} {
		wasShared := isShared()
		c.Stop()
		c = f.restart(t)
		begin(leaders)
		assert.Equal(t, wasShared, isShared())

		c.Thaw()
		sync1(t, c)
		assert.Equal(t, !wasShared, isShared())
	}
}
