package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func describe(_ string, info fs.FileInfo) (Info, error) {
	s := info.Sys().(*syscall.Stat_t)
	return Info{FileInfo: info, Links: uint64(s.Nlink), UID: int(s.Uid), GID: int(s.Gid), Device: s.Dev, Inode: s.Ino, Changed: s.Ctim.Nano()}, nil
}

// BeingWritten reports whether somebody has the file open for writing; false if the file
// system cannot tell. Until f is closed, nobody else can open it for writing.
func BeingWritten(f *os.File) bool {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}

// Locked reports whether somebody holds an fcntl write lock on the file; true if the file
// system cannot tell. It takes no lock itself.
func Locked(f *os.File) bool {
	l := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &l) != nil || l.Type != unix.F_UNLCK
}
