// Package operators lets a typed plugin check its caller's role, so that operators can import rows, and retry and
// cancel its failing calls. A command can then be repeated only by its original caller.
//
//	import _ "quorate/typed/operators"
package operators

import (
	"quorate/caller"
	"quorate/internal/gate"
)

func init() {
	gate.Role = func() string {
		if identity := caller.Get(); identity != nil {
			return identity.Role
		}
		return ""
	}
}
