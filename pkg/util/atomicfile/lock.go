//go:build linux

package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Lock keeps a second process from using a directory. The kernel releases it when the
// process ends for any reason.
type Lock struct{ file *os.File }

// LockFile locks a file and writes the process id into it. If the file is missing, it is
// made. For the error message, what describes the locked resource, and setting is the
// option with which another process can use a different one. The error names the process
// that holds the lock.
func LockFile(path, what, setting string) (*Lock, error) {
	file, err := OpenLock(path)
	if err != nil {
		return nil, fmt.Errorf("opening the lock of the %s: %w", what, err)
	}
	l, err := lock(file, what, setting)
	if err != nil {
		return nil, err
	}
	if err := file.Truncate(0); err == nil {
		_, err = file.WriteAt([]byte(fmt.Sprintln(os.Getpid())), 0)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("writing the lock of the %s: %w", what, err), file.Close())
		}
	}
	return l, nil
}

// LockDir locks an existing directory itself, because a bpffs cannot hold ordinary files.
func LockDir(path, what, setting string) (*Lock, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("opening the %s to lock it: %w", what, err)
	}
	return lock(file, what, setting)
}

func lock(file *os.File, what, flag string) (*Lock, error) {
	err := Acquire(func() error { return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if err == nil {
		return &Lock{file}, nil
	}
	defer file.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s is in use by another agent (%s); stop it. To run two agents, give the second another %s", what, holder(file), flag)
	}
	return nil, fmt.Errorf("locking the %s: %w", what, err)
}

// Acquire calls try, which takes a lock without blocking, and repeats the call for two seconds
// while it fails with EWOULDBLOCK. A lock can outlive a killed process for a moment: a child
// that the process has just forked shares the lock until it runs its own program.
func Acquire(try func() error) error {
	for deadline := time.Now().Add(2 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if err := try(); !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(deadline) {
			return err
		}
	}
}

// holder names the process that holds the lock of a file, with its command.
func holder(file *os.File) string {
	info, err := file.Stat()
	if err != nil {
		return "the process is not known"
	}
	s := info.Sys().(*syscall.Stat_t)
	inode := fmt.Sprintf("%02x:%02x:%d", unix.Major(s.Dev), unix.Minor(s.Dev), s.Ino)
	locks, _ := os.ReadFile("/proc/locks") // without it, the process is not known
	for line := range strings.Lines(string(locks)) {
		f := strings.Fields(line) // 1: FLOCK ADVISORY WRITE 4711 00:1f:12 0 EOF
		if len(f) < 6 || f[1] != "FLOCK" || f[5] != inode {
			continue
		}
		pid, err := strconv.Atoi(f[4])
		if err != nil || pid <= 0 {
			continue
		}
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return fmt.Sprintf("process %d: %s", pid, strings.TrimSpace(strings.ReplaceAll(string(command), "\x00", " ")))
	}
	return "the process is not known"
}

// Close releases the lock.
func (l *Lock) Close() error { return l.file.Close() }
