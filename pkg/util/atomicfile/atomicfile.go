package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/util/fault"
)

// TempSuffix follows the name of a file while its new content is written.
const TempSuffix = ".tmp"

// Write replaces a file. The new one has the given permissions, reduced by the umask.
// After an error the file is unchanged.
func Write(path string, data []byte, perm fs.FileMode) error {
	return write(path, perm, func(f *os.File) error { _, err := f.Write(data); return err })
}

// Stream does the same as Write with the content that fill writes.
func Stream(path string, perm fs.FileMode, fill func(io.Writer) error) error {
	return write(path, perm, func(f *os.File) error { return fill(f) })
}

// WriteSync does the same as Write, and returns only when content and name are on the
// disk.
func WriteSync(path string, data []byte, perm fs.FileMode) error {
	return writeSync(path, data, perm, (*os.File).Sync)
}

func writeSync(path string, data []byte, perm fs.FileMode, sync func(*os.File) error) error {
	err := write(path, perm, func(f *os.File) error {
		if _, err := f.Write(data); err != nil {
			return err
		}
		return sync(f)
	})
	if err != nil {
		return err
	}
	return syncDir(filepath.Dir(path), sync)
}

// WriteShared replaces a file that several processes may write at once. Only its owner can read it.
// The temporary file has a unique name that begins with tempPrefix, and the caller removes those of
// killed writers. After a power cut the file has its old or its new content.
func WriteShared(path, tempPrefix string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), tempPrefix+"*")
	if err != nil {
		return err
	}
	return replace(path, f, func(f *os.File) error {
		if _, err := f.Write(data); err != nil {
			return err
		}
		return f.Sync()
	})
}

// AppendSync appends data to an existing file, and returns when the data is on the disk.
// After an error, the file may end with a part of the data.
func AppendSync(path string, data []byte) error { return appendTo(path, data, true) }

// Append is AppendSync without the wait for the disk.
func Append(path string, data []byte) error { return appendTo(path, data, false) }

func appendTo(path string, data []byte, sync bool) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	err = fault.Around(fault.Append, path, func() error { _, err := f.Write(data); return err })
	if err == nil && sync {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// syncDir returns when the names in a directory are on the disk.
func syncDir(path string, sync func(*os.File) error) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(sync(dir), dir.Close())
}

// write lets fill write a temporary file, and then gives that file its name.
func write(path string, perm fs.FileMode, fill func(*os.File) error) error {
	temp := path + TempSuffix
	create := func() (*os.File, error) { return os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm) }
	f, err := create()
	if errors.Is(err, fs.ErrExist) { // that of a killed writer, which may have other permissions
		if err = os.Remove(temp); err == nil || errors.Is(err, fs.ErrNotExist) {
			f, err = create()
		}
	}
	if err != nil {
		return err
	}
	return replace(path, f, fill)
}

// replace fills and closes a temporary file, and renames it to path. After an error it removes the file.
func replace(path string, temp *os.File, fill func(*os.File) error) error {
	err := errors.Join(fill(temp), temp.Close())
	if err == nil {
		err = fault.Around(fault.Rename, path, func() error { return os.Rename(temp.Name(), path) })
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}
