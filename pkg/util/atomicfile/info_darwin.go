package atomicfile

import (
	"io/fs"
	"os"
	"syscall"
)

func describe(_ string, info fs.FileInfo) (Info, error) {
	s := info.Sys().(*syscall.Stat_t)
	return Info{FileInfo: info, Links: uint64(s.Nlink), UID: int(s.Uid), GID: int(s.Gid)}, nil
}

// BeingWritten returns false, because only Linux can tell.
func BeingWritten(*os.File) bool { return false }

// Locked returns true, because only Linux can tell.
func Locked(*os.File) bool { return true }
