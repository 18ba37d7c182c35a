// Package suggest has aliases for the names that moved to pkg/offline/suggest.
//
// Deprecated: Import github.com/weirnet/weir/pkg/offline/suggest.
package suggest

import "github.com/weirnet/weir/pkg/offline/suggest"

type (
	Options = suggest.Options
	Result  = suggest.Result
)

var (
	From = suggest.From
)
