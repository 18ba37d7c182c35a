//go:build machines

package machines

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// GuestConfig describes a guest. Netns and Kernel are required.
type GuestConfig struct {
	Netns     *testutils.Netns  // where QEMU and the taps are
	Kernel    string            // "6.1" or "6.12"
	Arch      string            // "amd64" (default) or "arm64"
	Systemd   bool              // only with the host's processor
	Packages  []string          // beside those in assemble.sh
	MemoryMiB int               // default: 2048
	CPUs      int               // default: 1
	Cards     []Card            // eth0, eth1 and so on; list virtio cards first
	Shares    []string          // folders of the host, read-only at the same path; the guest caches their files
	Prepare   func(root string) // changes the guest's files before they become its disk
}

// Card is a network card. Its tap is made unless it exists, and outlives a reboot.
type Card struct {
	Tap   string
	Model string // a device of QEMU; default: virtio-net-pci
}

func cardMAC(tap string) string {
	sum := sha256.Sum256([]byte(tap))
	return append(net.HardwareAddr{0x52, 0x54}, sum[:4]...).String()
}

// Guest is a running machine with a disk of its own.
type Guest struct {
	config GuestConfig
	dir    string // writable on both sides; /exchange in the guest
	jobs   *os.File
	lastID atomic.Int64

	// Each boot replaces these, so no command may run during a reboot.
	qemu    *exec.Cmd
	monitor io.Writer
	off     chan struct{} // closed when QEMU has ended
}

var errPoweredOff = errors.New("the guest is off")

// StartGuest returns when the guest takes commands. The guest ends with the test.
// The test must be in a folder directly below test/.
func StartGuest(t *testing.T, config GuestConfig) *Guest {
	t.Helper()
	config.Arch = cmp.Or(config.Arch, "amd64")
	g := &Guest{config: config, dir: t.TempDir()}
	g.makeDisk(t)
	for _, c := range config.Cards {
		g.makeTap(t, c.Tap)
	}

	onHost(t, "mkfifo", g.file("jobs.in"), g.file("jobs.out"))
	var err error
	if g.jobs, err = os.OpenFile(g.file("jobs.in"), os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		g.kill()
		_ = g.jobs.Close()
		if t.Failed() {
			t.Logf("end of the console:\n%s", onHost(t, "tail", "-n", "40", g.file("console"), g.file("qemu.log")))
		}
	})

	g.boot(t)
	return g
}

func (g *Guest) file(name string) string { return filepath.Join(g.dir, name) }

// onHost runs a command that must succeed. It also works during a test's cleanup.
func onHost(t *testing.T, command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), box.Scaled(time.Hour))
	defer cancel()
	return box.Must(t, exec.CommandContext(ctx, command[0], command[1:]...))
}

func (g *Guest) makeDisk(t *testing.T) {
	t.Helper()
	assemble := []string{"../machines/assemble.sh", g.dir, g.config.Arch, g.config.Kernel}
	if g.config.Systemd {
		assemble = append(assemble, "system", "systemd-sysv", "udev", "dbus")
	} else {
		assemble = append(assemble, "files")
	}
	onHost(t, inFirstNetns(append(assemble, g.config.Packages...)...)...)

	if g.config.Prepare != nil {
		g.config.Prepare(g.file("root"))
	}
	onHost(t, "mke2fs", "-q", "-t", "ext4", "-E", "assume_storage_prezeroed=1", "-d", g.file("root"), g.file("disk"), "16G")
	onHost(t, "rm", "-r", g.file("root"))
}

// inFirstNetns wraps a command that may download packages, which the test's namespace cannot.
// It names the parent process, because any thread of this one may be in a test's namespace.
func inFirstNetns(command ...string) []string {
	return append([]string{"nsenter", "--net", "--target", strconv.Itoa(os.Getppid())}, command...)
}

func (g *Guest) makeTap(t *testing.T, name string) {
	t.Helper()
	g.config.Netns.Do(t, func() {
		if _, err := net.InterfaceByName(name); err == nil {
			return
		}
		onHost(t, "ip", "tuntap", "add", name, "mode", "tap")
		t.Cleanup(func() { g.config.Netns.Do(t, func() { onHost(t, "ip", "link", "del", name) }) })
		onHost(t, "ip", "link", "set", name, "up")
	})
}

func (g *Guest) commandLine() []string {
	// The vector and string instructions of newer processors are slow to emulate.
	machine, console := "qemu-system-x86_64 -cpu Nehalem,+rdrand", "ttyS0"
	if g.config.Arch == "arm64" {
		machine, console = "qemu-system-aarch64 -machine virt -cpu neoverse-n1", "ttyAMA0"
	}
	first := "/init.sh"
	if g.config.Systemd {
		first = "/sbin/init"
	}

	args := strings.Fields(machine + ` -accel tcg -nodefaults -display none -no-reboot -monitor stdio
		-kernel vmlinuz -initrd initrd -drive file=disk,format=raw,if=virtio,cache=unsafe
		-chardev file,id=console,path=console,append=on -serial chardev:console
		-chardev pipe,id=jobs,path=jobs -device virtio-serial-pci,max_ports=2 -device virtserialport,chardev=jobs
		-virtfs local,path=.,mount_tag=exchange,security_model=none`)
	// On a busy host, the kernel's checks of timers and lockups fail without cause.
	args = append(args, "-m", strconv.Itoa(cmp.Or(g.config.MemoryMiB, 2048)), "-smp", strconv.Itoa(cmp.Or(g.config.CPUs, 1)),
		"-append", "console="+console+" loglevel=5 panic=-1 net.ifnames=0 mitigations=off cryptomgr.notests init_on_alloc=0"+
			" no_timer_check=1 tsc=reliable nowatchdog -- "+first)

	for i, c := range g.config.Cards {
		args = append(args, "-netdev", fmt.Sprintf("tap,id=tap%d,ifname=%s,script=no,downscript=no", i, c.Tap),
			"-device", fmt.Sprintf("%s,id=eth%d,netdev=tap%[2]d,mac=%s,romfile=", cmp.Or(c.Model, "virtio-net-pci"), i, cardMAC(c.Tap)))
	}
	for i, dir := range g.config.Shares {
		args = append(args, "-virtfs", fmt.Sprintf("local,path=%s,mount_tag=share%d,security_model=none,readonly=on", dir, i))
	}
	return args
}

func (g *Guest) boot(t *testing.T) {
	t.Helper()
	log, err := os.Create(g.file("qemu.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()

	args := g.commandLine()
	qemu := exec.CommandContext(context.Background(), args[0], args[1:]...) // it may outlive a subtest
	qemu.Dir = g.dir
	qemu.Stderr = log
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if g.monitor, err = qemu.StdinPipe(); err != nil {
		t.Fatal(err)
	}

	started := make(chan error)
	off := make(chan struct{})
	go func() {
		defer close(off)
		// Pdeathsig fires when the starting thread ends, so Do holds that thread until QEMU has ended.
		g.config.Netns.Do(t, func() {
			started <- qemu.Start()
			_ = qemu.Wait()
		})
	}()
	if err := <-started; err != nil {
		t.Fatalf("%v; make machines installs QEMU", err)
	}
	g.qemu = qemu
	g.off = off

	if err := g.waitForJob("boot", 15*time.Minute); err != nil {
		t.Fatalf("booting Linux %s: %v", g.config.Kernel, err)
	}
	for i, dir := range g.config.Shares {
		g.Run(t, fmt.Sprintf("mkdir -p %q; mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 share%d %[1]q", dir, i))
	}
}

// waitForJob waits for the exit status that guest/jobs.sh writes.
func (g *Guest) waitForJob(job string, limit time.Duration) error {
	timeout := time.After(box.Scaled(limit))
	for {
		text, _ := os.ReadFile(g.file(job + ".status")) // missing while the job runs
		if status, complete := strings.CutSuffix(string(text), "\n"); complete {
			if status != "0" {
				return fmt.Errorf("exit status %s", status)
			}
			return os.Remove(g.file(job + ".status"))
		}

		select {
		case <-g.off:
			return errPoweredOff
		case <-timeout:
			return fmt.Errorf("not done after %v; on a slow host, set WEIR_TIMEOUT_FACTOR=3", box.Scaled(limit))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Try runs a script with sh -e in the guest, and returns both its outputs. It scales the limit.
func (g *Guest) Try(limit time.Duration, script string) (string, error) {
	job := fmt.Sprint("job", g.lastID.Add(1))
	if err := os.WriteFile(g.file(job), []byte(script), 0o600); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintln(g.jobs, job); err != nil {
		return "", err
	}
	err := g.waitForJob(job, limit)
	out, readErr := os.ReadFile(g.file(job + ".out"))
	return string(out), cmp.Or(err, readErr)
}

// Run is Try for a script that must succeed.
func (g *Guest) Run(t *testing.T, script string) string {
	t.Helper()
	out, err := g.Try(15*time.Minute, script)
	if err != nil {
		t.Fatalf("in the guest: %s: %v\n%s", script, err, out)
	}
	return out
}

// Reboot lets systemd shut the guest down, and boots it again.
func (g *Guest) Reboot(t *testing.T) {
	t.Helper()
	out, err := g.Try(15*time.Minute, "systemctl reboot") // the shutdown may end this job
	select {
	case <-g.off:
	case <-time.After(box.Scaled(15 * time.Minute)):
		t.Fatalf("the guest did not shut down; systemctl reboot: %v\n%s", err, out)
	}
	g.boot(t)
}

// CutPower loses all that the guest has not sent to its disk, and boots it again.
func (g *Guest) CutPower(t *testing.T) {
	t.Helper()
	g.kill()
	g.boot(t)
}

func (g *Guest) kill() {
	if g.qemu != nil {
		_ = g.qemu.Process.Kill() // it may have ended
		<-g.off
	}
}

// SetCarrier plugs or pulls the cable of a card that is up, and waits until the guest has noticed.
func (g *Guest) SetCarrier(t *testing.T, index int, up bool) {
	t.Helper()
	state, carrier := "off", 0
	if up {
		state, carrier = "on", 1
	}
	if _, err := fmt.Fprintf(g.monitor, "set_link eth%d %s\n", index, state); err != nil {
		t.Fatal(err)
	}
	g.Run(t, fmt.Sprintf("until grep -q %d /sys/class/net/eth%d/carrier; do sleep 1; done", carrier, index))
}
