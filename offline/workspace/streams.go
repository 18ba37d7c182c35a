package workspace

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// Streams keeps the texts of the standard input and of pipes, which can be read only once.
type Streams struct {
	Stdin io.Reader

	texts sync.Map // by path
}

// read returns the same text at every call. An empty one is an error, because it usually
// means that the command before the pipe has failed.
func (s *Streams) read(path string) ([]byte, error) {
	if text, ok := s.texts.Load(path); ok {
		return text.([]byte), nil
	}

	from := s.Stdin
	name := "the standard input"
	if path != folder.Stdin {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // it was only read
		from = f
		name = "the pipe " + path
	}

	text, err := io.ReadAll(io.LimitReader(from, manifest.MaxOfflineBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading %s: %w", name, err)
	case len(text) > manifest.MaxOfflineBytes:
		return nil, fmt.Errorf("%s has more than %d bytes; split it into the files of a folder", name, manifest.MaxOfflineBytes)
	case len(bytes.TrimSpace(text)) == 0:
		return nil, fmt.Errorf("%s is empty; check the command that writes into the pipe", name)
	}

	s.texts.Store(path, text)
	return text, nil
}
