package lab

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

// encryptionFlags returns the settings that an agent of NodeSpecs needs beside --encryption.
func (l *Lab) encryptionFlags(cfg Config) []string {
	var flags []string
	if !cfg.Mesh { // each cluster of a mesh has its own
		flags = append(flags, "--pod-cidrs=10.77.0.0/16,fd00:77::/32")
	}
	if cfg.Etcd == "" && cfg.Kube == nil {
		flags = append(flags, "--public-key-dir="+filepath.Join(l.dir, "keys"))
	}
	return flags
}

// StartWireGuard gives a node the devices of wireguard-go that it lacks, unless the kernel has WireGuard.
func (l *Lab) StartWireGuard() error {
	if err := wireguard.ProbeKernel(); !errors.Is(err, wireguard.ErrUnsupported) {
		return err
	}
	program, err := exec.LookPath("wireguard-go")
	if err != nil {
		return errors.New("the kernel has no WireGuard; run modprobe wireguard, or install wireguard-go")
	}

	for slot := range wireguard.Slots {
		missing := l.Node().Do(func() error {
			_, err := netlink.LinkByName(wireguard.Name(slot))
			return err
		})
		if missing == nil {
			continue
		}
		if err := l.startWireGuardGo(program, slot); err != nil {
			return fmt.Errorf("starting wireguard-go: %w", err)
		}
	}
	return nil
}

// startWireGuardGo gives the device a name of its own, because all nodes share the folder of the sockets.
func (l *Lab) startWireGuardGo(program string, slot int) (err error) {
	pid := &l.Record.WireGuardPIDs[slot]
	if err := l.stop(pid, program, unix.SIGTERM); err != nil {
		return err
	}

	name := fmt.Sprintf("%s_%.3x", wireguard.Name(slot), sha256.Sum256([]byte(l.dir)))
	log := filepath.Join(l.dir, name+".log")
	if *pid, err = l.spawn(log, []string{program, "--foreground", name}); err != nil {
		return err
	}
	if err := l.save(); err != nil {
		return err
	}

	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if _, err = os.Stat("/var/run/wireguard/" + name + ".sock"); err == nil {
			err = l.Node().Do(func() error {
				link, err := netlink.LinkByName(name)
				if err != nil {
					return err
				}
				return netlink.LinkAddAltName(link, wireguard.Name(slot))
			})
		}

		if err == nil {
			return nil
		}
		if !alive(*pid, "") || time.Now().After(end) {
			text, _ := os.ReadFile(log)
			return fmt.Errorf("%w; the end of its log: %s", err, text[max(0, len(text)-500):])
		}
	}
}

func (l *Lab) stopWireGuard() (err error) {
	for slot := range l.Record.WireGuardPIDs {
		err = errors.Join(err, l.stop(&l.Record.WireGuardPIDs[slot], "wireguard-go", unix.SIGTERM))
	}
	return err
}
