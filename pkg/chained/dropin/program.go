package dropin

import (
	"bytes"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// program keeps weir-cni in one of the runtime's folders. It creates no folder.
type program struct {
	source    string
	installed os.FileInfo // saves reading the file at each check
}

func (p *program) ensure(f folders) (failed *obstacle) {
	for _, dir := range f.bins {
		err := p.copyTo(filepath.Join(f.root.resolve(dir), pluginType))
		if err == nil {
			return nil
		}
		failed = &obstacle{"weir-cni cannot be installed: " + err.Error(), "make " + dir + " writable, or correct " + binDirSetting}
	}
	return failed
}

// isInstalled reports whether a file is the one of the last check, and unchanged.
func (p *program) isInstalled(info os.FileInfo) bool {
	return os.SameFile(info, p.installed) && info.Size() == p.installed.Size() && info.ModTime().Equal(p.installed.ModTime())
}

func (p *program) copyTo(path string) error {
	info, err := os.Stat(path)
	executable := err == nil && info.Mode()&0o100 != 0
	if executable && p.isInstalled(info) {
		return nil
	}

	want, err := os.ReadFile(p.source)
	if err != nil {
		return err
	}
	if have, _ := os.ReadFile(path); !executable || !bytes.Equal(have, want) {
		if err := atomicfile.WriteSync(path, want, 0o755); err != nil {
			return err
		}
	}

	p.installed, err = os.Stat(path)
	return err
}
