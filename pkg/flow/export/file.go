package export

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	stampLayout = "20060102T150405.000000000" // in the names of rotated files; UTC
	maxLine     = 1 << 20
)

// file is a file of lines with its rotated predecessors. It is opened for each write, so that
// others may move or delete it.
type file struct {
	path     string
	maxSize  int64         // bytes
	maxAge   time.Duration // 0: no limit
	maxFiles int           // rotated ones
	compress bool

	begun time.Time // of the first write to the present file by this process
}

// write appends whole lines: all of them, or with an error none.
func (f *file) write(lines []byte) error {
	out, size, err := f.open()
	if err != nil {
		return err
	}
	if size == 0 || f.begun.IsZero() {
		f.begun = time.Now()
	}
	if size > 0 && (size+int64(len(lines)) > f.maxSize || f.maxAge > 0 && time.Since(f.begun) >= f.maxAge) {
		if err := errors.Join(out.Close(), f.rotate()); err != nil {
			return err
		}
		return f.write(lines)
	}
	if _, err = out.Write(lines); err != nil {
		_ = out.Truncate(size) // if this fails too, the next open cuts the broken line
	}
	return errors.Join(err, out.Close())
}

// open returns the file and its size, without a broken last line.
func (f *file) open() (*os.File, int64, error) {
	if err := os.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return nil, 0, err
	}
	out, err := os.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_APPEND|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o640)
	if err != nil {
		return nil, 0, err
	}
	size, err := cutBrokenLine(out)
	if err != nil {
		out.Close()
		return nil, 0, err
	}
	return out, size, nil
}

// cutBrokenLine removes the bytes after the last newline, which a killed agent may leave.
func cutBrokenLine(f *os.File) (size int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	foreign := fmt.Errorf("%s is not a file of JSON lines", f.Name())
	if size = info.Size(); !info.Mode().IsRegular() {
		return 0, foreign
	}
	var tail []byte
	for _, n := range []int64{min(size, 2), min(size, maxLine)} {
		tail = make([]byte, n)
		if _, err := f.ReadAt(tail, size-n); err != nil || n == 0 || string(tail) == "}\n" {
			return size, err
		}
	}
	broken := tail[bytes.LastIndexByte(tail, '\n')+1:]
	if len(broken) == 0 || broken[0] != '{' && broken[0] != 0 { // a power cut may leave zeros
		return 0, foreign
	}
	size -= int64(len(broken))
	return size, f.Truncate(size)
}

// rotate gives the file a name with the time, and deletes the oldest of such files.
func (f *file) rotate() error {
	dir, base := filepath.Split(f.path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var old []string // the oldest first
	for _, e := range entries {
		stamp, ours := strings.CutPrefix(strings.TrimSuffix(e.Name(), ".gz"), base+".")
		if _, err := time.Parse(stampLayout, stamp); ours && err == nil {
			old = append(old, dir+e.Name())
		}
	}
	for _, name := range old[:max(0, len(old)+1-f.maxFiles)] {
		if err := os.Remove(name); err != nil {
			return err
		}
	}
	name := f.path + "." + time.Now().UTC().Format(stampLayout)
	if err := os.Rename(f.path, name); err != nil || !f.compress {
		return err
	}
	_ = compress(name, dir+"."+base+".tmp") // without room for a copy the file stays as it is
	return nil
}

// compress replaces a file by NAME.gz, which it writes under a temporary name.
func compress(name, temporary string) error {
	in, err := os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NOFOLLOW, 0o640)
	if err != nil {
		return err
	}
	defer os.Remove(temporary)
	packer, _ := gzip.NewWriterLevel(out, gzip.BestSpeed) // the level is valid
	_, err = io.Copy(packer, in)
	if err := errors.Join(err, packer.Close(), out.Sync(), out.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, name+".gz"); err != nil {
		return err
	}
	return os.Remove(name)
}
