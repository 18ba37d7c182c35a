package preflight

import (
	"context"
	"errors"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

func wireGuard(_ context.Context, r *Result) error {
	implementation, err := wireguard.Probe()
	r.Seen = implementation + " provides it"
	switch {
	case errors.Is(err, wireguard.ErrUnsupported):
		r.fail("encryption needs WireGuard, which the kernel lacks", "modprobe wireguard, or start wireguard-go for weir_wg0 and weir_wg1")
	case err != nil:
		r.fail("encryption cannot use WireGuard: "+err.Error(), "remove the cause, then run weir-agent preflight as root")
	}
	return nil
}
