//go:build kube

package kube

import (
	"fmt"
	"regexp"

	"github.com/stretchr/testify/require"
)

func (d *day) rotateKeys() {
	out, err := d.onLaptop("weir encryption rotate --live --wait=2m")
	require.NoError(d.t, err, out)
	require.Contains(d.t, out, "has ended")
}

func (d *day) checkEncryption() error {
	out, err := d.onLaptop("weir encryption status --live")
	if err == nil && len(regexp.MustCompile(`(?m)^node\d +wireguard +\d+ +1 of 1 `).FindAllString(out, -1)) != len(d.nodes) {
		return fmt.Errorf("it printed:\n%s", out)
	}
	return err
}
