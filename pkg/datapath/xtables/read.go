package xtables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Family is IPv4 or IPv6, with the layout of its struct ipt_entry or ip6t_entry.
type Family struct {
	Name string // ip or ip6
	Tool string // the program that shows and changes its tables

	domain, level int // of the socket, and of its options

	addressSize   int
	flagsOffset   int // the byte with the inversions follows
	gotoFlag      byte
	offsetsOffset int // of target_offset, which next_offset follows
	entrySize     int // without extensions
}

// Families are all that have tables.
var Families = []Family{
	{
		Name: "ip", Tool: "iptables-legacy", domain: unix.AF_INET, level: unix.SOL_IP,
		addressSize: 4, flagsOffset: 82, gotoFlag: 2, offsetsOffset: 88, entrySize: 112,
	},
	{
		Name: "ip6", Tool: "ip6tables-legacy", domain: unix.AF_INET6, level: unix.SOL_IPV6,
		addressSize: 16, flagsOffset: 131, gotoFlag: 4, offsetsOffset: 140, entrySize: 168,
	},
}

// The socket options are the same for both families, and their structs begin with the table's name.
const (
	optionInfo     = 64 // IPT_SO_GET_INFO, with struct ipt_getinfo
	infoHooks      = 32
	infoHookStarts = 36
	infoTableSize  = 80
	infoSize       = 84

	optionEntries    = 65 // IPT_SO_GET_ENTRIES, with struct ipt_get_entries
	entriesTableSize = 32
	entriesOffset    = 40
)

// tries bounds the readings of a table whose size changes between the two questions.
const tries = 10

// Has reports whether the kernel has a table.
func (f Family) Has(table string) (bool, error) {
	names, err := os.ReadFile("/proc/thread-self/net/" + f.Name + "_tables_names")
	if errors.Is(err, fs.ErrNotExist) { // the module is not loaded
		return false, nil
	}
	return slices.Contains(strings.Fields(string(names)), table), err
}

// Read returns the chains of a table by their names, and none if the kernel lacks the table.
func (f Family) Read(table string) (chains map[string]Chain, err error) {
	present, err := f.Has(table)
	if present {
		var info, entries []byte
		if info, entries, err = f.fetch(table); err == nil {
			chains, err = f.parse(info, entries)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the table %s of %s: %w", table, f.Tool, err)
	}
	return chains, nil
}

// fetch returns a table's struct ipt_getinfo and its entries.
func (f Family) fetch(table string) (info, entries []byte, err error) {
	socket, err := unix.Socket(f.domain, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = unix.Close(socket) }()

	for range tries {
		info = make([]byte, infoSize)
		copy(info, table)
		if err := f.ask(socket, optionInfo, info); err != nil {
			return nil, nil, err
		}

		size := binary.NativeEndian.Uint32(info[infoTableSize:])
		entries = make([]byte, entriesOffset+size)
		copy(entries, table)
		binary.NativeEndian.PutUint32(entries[entriesTableSize:], size)
		err = f.ask(socket, optionEntries, entries)
		if !errors.Is(err, unix.EAGAIN) {
			break
		}
	}
	return info, entries[entriesOffset:], err
}

// ask is getsockopt with a value that holds the question, and then the answer.
func (f Family) ask(socket, option int, value []byte) error {
	size := uint32(len(value))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(socket), uintptr(f.level), uintptr(option),
		uintptr(unsafe.Pointer(&value[0])), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
