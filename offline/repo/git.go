package repo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/yamltext"
)

const (
	gitTimeout       = time.Minute
	maxRevisionBytes = 1 << 30
)

// ErrNoRevision means that git does not know a revision.
var ErrNoRevision = errors.New("no git revision")

// git runs a command that only reads. A partial clone must not fetch what it lacks.
func git(ctx context.Context, dir, input string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &stderr
	cmd.Env = append(os.Environ(), "GIT_NO_LAZY_FETCH=1", "GIT_ALLOW_PROTOCOL=none")

	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %s (%w)", args[0], strings.TrimSpace(stderr.String()), err)
	}
	return out, nil
}

// blob is a file of a revision.
type blob struct {
	mode, id, path string
	size           int
}

// Checkout writes a revision of the repository around dir into an empty folder, and returns
// the place of dir in it. Unlike git checkout and git archive, it runs no hook or filter, and
// no attribute can hide a file.
func Checkout(ctx context.Context, dir, revision, into string) (string, error) {
	out, err := git(ctx, dir, "", "rev-parse", "--show-prefix", "--verify", "--end-of-options", revision+"^{tree}")
	lines := strings.Split(string(out), "\n")
	if err != nil || len(lines) < 2 {
		return "", fmt.Errorf("%w: %w", ErrNoRevision, err)
	}
	blobs, submodules, err := listBlobs(ctx, dir, lines[1])
	if err != nil {
		return "", err
	}

	var ids strings.Builder
	for _, b := range blobs {
		ids.WriteString(b.id + "\n")
	}
	contents, err := git(ctx, dir, ids.String(), "cat-file", "--batch", "--buffer")
	if err != nil {
		return "", err
	}

	root, err := os.OpenRoot(into)
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()

	// This file marks the top, and tells isOwn the remotes.
	if err := (blob{path: ".git/config"}).write(root, []byte(remotesConfig(ctx, dir))); err != nil {
		return "", err
	}
	if err := (blob{path: submoduleList}).write(root, submodules); err != nil {
		return "", err
	}

	for _, b := range blobs {
		header, rest, _ := bytes.Cut(contents, []byte("\n"))
		if string(header) != fmt.Sprint(b.id, " blob ", b.size) || len(rest) <= b.size {
			return "", fmt.Errorf("git lacks the content of %q; fetch the revision in full", b.path)
		}
		if err := b.write(root, rest[:b.size]); err != nil {
			return "", err
		}
		contents = rest[b.size+1:]
	}
	return filepath.Join(into, lines[0]), nil
}

// remotesConfig returns the URLs of the remotes, in the format of .git/config.
func remotesConfig(ctx context.Context, dir string) string {
	listing, _ := git(ctx, dir, "", "config", "--get-regexp", `^remote\..*\.url$`) // it fails if there are none

	var config strings.Builder
	for line := range strings.Lines(string(listing)) {
		name, url, _ := strings.Cut(strings.TrimPrefix(line, "remote."), ".url ")
		fmt.Fprintf(&config, "[remote %q]\nurl = %s", name, strings.ReplaceAll(url, `\`, `\\`))
	}
	return config.String()
}

// AddHistory lets scripts use git in a folder that Checkout has written. The folder borrows the
// objects of the repository around dir, and cannot change it. Unlike git clone, this runs no hook.
func AddHistory(ctx context.Context, dir, revision, into string) error {
	commit, _ := git(ctx, dir, "", "rev-parse", "--verify", "--end-of-options", revision+"^{commit}")
	if len(commit) == 0 {
		return nil // the revision is a tree
	}

	out, err := git(ctx, dir, "", "rev-parse", "--show-object-format", "--path-format=absolute", "--git-common-dir")
	if err != nil {
		return err
	}
	format, gitDir, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	refs, _ := git(ctx, dir, "", "show-ref")                    // it fails if there are none
	shallow, _ := os.ReadFile(filepath.Join(gitDir, "shallow")) // a full clone has none

	root, err := os.OpenRoot(into)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()

	for name, text := range map[string]string{
		"config":                  "[core]\nrepositoryformatversion = 1\n[extensions]\nobjectformat = " + format + "\n" + remotesConfig(ctx, dir),
		"HEAD":                    string(commit),
		"packed-refs":             string(refs),
		"refs/.keep":              "",
		"shallow":                 string(shallow),
		"objects/info/alternates": filepath.Join(gitDir, "objects"),
	} {
		if err := (blob{path: ".git/" + name}).write(root, []byte(text)); err != nil {
			return err
		}
	}
	return writeIndex(ctx, into)
}

// writeIndex clears the environment, in which a hook of git has the path of the user's own index.
func writeIndex(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, "git", "--git-dir=.git", "-c", "core.hooksPath="+os.DevNull, "read-tree", "HEAD")
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("git read-tree: %s (%w)", bytes.TrimSpace(out), err)
	}
	return nil
}

// listBlobs returns the files of a tree, and its submodules as "git ls-files --stage" lists them.
func listBlobs(ctx context.Context, dir, tree string) (out []blob, submodules []byte, err error) {
	listing, err := git(ctx, dir, "", "ls-tree", "-r", "-z", "--long", "--full-tree", tree)
	total := 0
	for entry := range strings.SplitSeq(string(listing), "\x00") {
		head, path, _ := strings.Cut(entry, "\t")
		fields := strings.Fields(head)
		if len(fields) != 4 {
			continue
		}
		if fields[0] == submoduleMode {
			submodules = fmt.Appendf(submodules, "%s %s 0\t%s\x00", submoduleMode, fields[2], path)
			continue
		}

		size, _ := strconv.Atoi(fields[3]) // Checkout notices a blob that git lacks
		if size > maxFileBytes && !yamltext.HasExtension(path) {
			continue
		}
		total += size
		if total > maxRevisionBytes {
			return nil, nil, fmt.Errorf("the revision has more than %d MiB; check it out with git worktree, and give that folder", maxRevisionBytes>>20)
		}
		out = append(out, blob{mode: fields[0], id: fields[2], path: path, size: size})
	}
	return out, submodules, err
}

func (b blob) write(root *os.Root, content []byte) error {
	if err := root.MkdirAll(filepath.Dir(b.path), 0o700); err != nil {
		return err
	}
	if b.mode == "120000" {
		return root.Symlink(string(content), b.path)
	}
	if b.mode == "100755" { // the setting render may name a script
		return root.WriteFile(b.path, content, 0o700)
	}
	return root.WriteFile(b.path, content, 0o600)
}

// untracked returns the files and folders below dir that git does not track; none outside a repository.
func untracked(ctx context.Context, dir string, args ...string) map[string]bool {
	listing, _ := git(ctx, dir, "", append([]string{"-c", "core.fsmonitor=false", "ls-files", "-z", "--others"}, args...)...)
	out := map[string]bool{}
	for name := range strings.SplitSeq(string(listing), "\x00") {
		name = filepath.Join(dir, name)
		if name != filepath.Clean(dir) {
			out[name] = true
		}
	}
	return out
}

// Untracked reports whether a file lies in a git repository without being a part of it.
func Untracked(ctx context.Context, file string) bool {
	return len(untracked(ctx, filepath.Dir(file), "--", filepath.Base(file))) > 0
}
