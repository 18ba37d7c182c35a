package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/bpf"
	"github.com/weirnet/weir/pkg/bpf/linux"
)

func main() {
	netfilter := flag.Bool("netfilter", true, "the kernel has netfilter programs, as from Linux 6.4 on")
	flag.Parse()
	if os.Getpid() != 1 {
		fmt.Fprintln(os.Stderr, "kernels: this command must be the first process of a machine; run make kernels")
		os.Exit(2)
	}
	if loaded, err := loadAll(*netfilter); err != nil {
		fmt.Println(err)
	} else {
		fmt.Printf("passed: %d programs were loaded\n", loaded) // boot.sh looks for this line
	}
	_ = unix.IoctlSetInt(int(os.Stdout.Fd()), unix.TCSBRK, 1) // tcdrain: the serial port sends the last line
	fmt.Println(unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF))
}

// loadAll loads the programs one by one, so that it can name all that are refused.
func loadAll(netfilter bool) (loaded int, refused error) {
	for dir, kind := range map[string]string{"/proc": "proc", "/sys": "sysfs"} {
		if err := errors.Join(os.Mkdir(dir, 0o755), unix.Mount(kind, dir, kind, 0, "")); err != nil {
			return 0, fmt.Errorf("mount %s: %w", dir, err)
		}
	}
	if missing := linux.Missing(); len(missing) > 0 {
		return 0, fmt.Errorf("the probes miss %q", missing)
	}
	if linux.HasNetfilterPrograms() != netfilter {
		return 0, errors.New("the probe of netfilter programs is wrong")
	}
	types := btf.NewCache()
	files, _ := fs.Glob(bpf.Objects, "objects/*.o") // the pattern is valid
	for _, file := range files {
		object, err := readObject(file)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", file, err)
		}
		linux.Adapt(object)
		for _, name := range slices.Sorted(maps.Keys(object.Programs)) {
			if !netfilter && object.Programs[name].Type == ebpf.Netfilter {
				fmt.Println("left out:", name)
			} else if err := load(object, name, types); needsConntrack(err) {
				fmt.Println("left out:", name)
			} else if err != nil {
				refused = errors.Join(refused, fmt.Errorf("bpf/%s: %w", file, err))
			} else {
				loaded++
			}
		}
	}
	if loaded == 0 && refused == nil {
		return 0, errors.New("there are no built-in programs; run make build")
	}
	return loaded, refused
}

// needsConntrack reports whether a program calls into the module nf_conntrack, which this machine lacks.
// The small guests of test/machines load those programs.
func needsConntrack(err error) bool {
	return errors.Is(err, ebpf.ErrNotSupported) && strings.Contains(err.Error(), `kfunc "bpf_skb_ct_lookup"`)
}

func readObject(file string) (*ebpf.CollectionSpec, error) {
	data, err := bpf.Objects.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return ebpf.LoadCollectionSpecFromReader(bytes.NewReader(data))
}

// load loads one program of an object. It asks only for statistics and the cause of a refusal,
// because a full log takes minutes under emulation.
func load(object *ebpf.CollectionSpec, program string, types *btf.Cache) error {
	const mostVerified = 600_000
	one := *object
	one.Programs = map[string]*ebpf.ProgramSpec{program: object.Programs[program]}
	loaded, err := ebpf.NewCollectionWithOptions(&one, ebpf.CollectionOptions{Cache: types, Programs: ebpf.ProgramOptions{LogLevel: ebpf.LogLevelStats}})
	if verifier := new(ebpf.VerifierError); errors.As(err, &verifier) {
		return fmt.Errorf("program %s: %-20v", program, verifier)
	}
	if err != nil {
		return err
	}
	defer loaded.Close()
	info, err := loaded.Programs[program].Info()
	if err != nil {
		return err
	}
	if verified, _ := info.VerifiedInstructions(); verified >= mostVerified {
		return fmt.Errorf("program %s takes %d verified instructions; let fewer functions use an argument as a map's key or value", program, verified)
	}
	return nil
}
