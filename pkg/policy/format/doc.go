// Package format has aliases for the names that moved to pkg/offline/format.
//
// Deprecated: Import github.com/weirnet/weir/pkg/offline/format.
package format

import "github.com/weirnet/weir/pkg/offline/format"

var (
	Format = format.Format
)
