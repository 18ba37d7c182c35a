package endpoint

import (
	"github.com/weirnet/weir/pkg/policy/types"
)

// Deprecated: Use SettingsInForce.
func (r *Row) Audits() bool { return r.SettingsInForce().Audit }

// Deprecated: Use SettingsInForce.
func (r *Row) EnforcementInForce() types.Enforcement { return r.SettingsInForce().Enforcement }

// Deprecated: Use Realized.
type Outcome = Realized
