package repo

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	urlDecoration = regexp.MustCompile(`^\w+://([^@/]*@)?|^[^@/]*@|(\.git)?/*$`)
	gitRemote     = regexp.MustCompile(`(?m)^\s*url = (\w+(://|@)\S+)`)
)

// canonicalURL is equal for the HTTPS and the SSH address of a repository.
func canonicalURL(url string) string {
	return strings.ToLower(strings.ReplaceAll(urlDecoration.ReplaceAllString(url, ""), ":", "/"))
}

// isOwn reports whether a URL means this repository. A fork has another owner, so only the
// names of git's remotes are compared. Without remotes, the first plausible URL is taken.
func (c *cluster) isOwn(url string, plausible bool) bool {
	if url == "" {
		return true
	}

	url = canonicalURL(url)
	if c.ownURL == "" {
		config, _ := c.read(filepath.Join(c.top, ".git", "config")) // a copy of a repository has none
		remotes := gitRemote.FindAllStringSubmatch(string(config), -1)
		hasSameName := func(m []string) bool { return path.Base(canonicalURL(m[1])) == path.Base(url) }
		if (len(remotes) == 0 && plausible) || slices.ContainsFunc(remotes, hasSameName) {
			c.ownURL = url
		}
	}
	return url == c.ownURL
}

// baseOf returns the folder from which a path of a deployer starts: the given one, or else the
// highest above the deployer that has the path. An artifact may be made from a subfolder.
func (c *cluster) baseOf(o *object, pattern string) (base string, found bool) {
	base = c.top
	for up := filepath.Dir(o.file); inside(c.top, up); up = filepath.Dir(up) {
		if names, _ := filepath.Glob(filepath.Join(up, pattern)); len(names) > 0 || exists(filepath.Join(up, pattern)) {
			base, found = up, true
			if up == c.dir {
				break
			}
		}
	}
	return base, found
}

// locate returns the folder that a deployer names; "" if it is remote or excluded.
func (c *cluster) locate(o *object, url, name string) (string, error) {
	base, found := c.baseOf(o, name)
	dir := filepath.Join(base, name)
	if !c.isOwn(url, found && dir != base) {
		c.noteRemote(o, "", o.Kind()+" "+o.Name(), c.remoteSettings(o)...)
		return "", nil
	}
	return c.follow(dir)
}

// follow resolves the local folder of a deployer. It returns "" for an excluded one.
func (c *cluster) follow(dir string) (string, error) {
	if c.excluded(dir) {
		return "", nil
	}

	dir, err := c.resolve(dir)
	if err != nil {
		return "", err
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) == 0 {
		return "", &fixableError{cause: c.shown(dir) + " is no folder with files", fix: "if it is a submodule, check it out"}
	}
	c.followed = true
	return dir, nil
}
