package atomicfile

import (
	"io/fs"
	"os"
)

// Info describes a file. A field that the system does not have is zero.
type Info struct {
	fs.FileInfo
	Links         uint64 // number of names (hard links)
	UID, GID      int    // not on Windows
	Device, Inode uint64 // only on Linux
	Changed       int64  // last change of content or metadata, in Unix nanoseconds; only on Linux
}

// Stat follows links and fails as os.Stat does.
func Stat(path string) (Info, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Info{}, err
	}
	return describe(path, info)
}
