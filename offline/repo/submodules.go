package repo

import (
	"context"
	"os"
	"path/filepath"
	"strings"
)

const (
	submoduleMode = "160000"

	// submoduleList stands in for git's index in a folder that Checkout has written.
	submoduleList = ".git/weir-submodules"
)

// Submodules returns the commit of each submodule in the folder. Outside a git repository there are none.
func (f *Folder) Submodules(ctx context.Context) map[string]string {
	listing, err := os.ReadFile(filepath.Join(f.tree.top, submoduleList))
	if err != nil {
		listing, _ = git(ctx, f.tree.top, "", "-c", "core.fsmonitor=false", "ls-files", "-z", "--stage")
	}

	commits := map[string]string{}
	for entry := range strings.SplitSeq(string(listing), "\x00") {
		head, path, _ := strings.Cut(entry, "\t")
		path = filepath.Join(f.tree.top, path)
		if fields := strings.Fields(head); len(fields) > 1 && fields[0] == submoduleMode && inside(f.tree.dir, path) {
			commits[f.Name(path)] = fields[1]
		}
	}
	return commits
}
