package atomicfile

import (
	"io/fs"
	"os"
	"syscall"
)

func describe(path string, info fs.FileInfo) (Info, error) {
	if !info.Mode().IsRegular() {
		return Info{FileInfo: info}, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return Info{}, err
	}
	defer f.Close()
	var s syscall.ByHandleFileInformation
	if err := syscall.GetFileInformationByHandle(syscall.Handle(f.Fd()), &s); err != nil {
		return Info{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return Info{FileInfo: info, Links: uint64(s.NumberOfLinks)}, nil
}

// BeingWritten returns false, because only Linux can tell.
func BeingWritten(*os.File) bool { return false }

// Locked returns true, because only Linux can tell.
func Locked(*os.File) bool { return true }
