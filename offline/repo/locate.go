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
	sourceAddress = regexp.MustCompile(`(?:repoURL|(?s:kind: GitRepository.*?\burl)): *["']?([^\s"',}]+)`)
)

// canonicalURL is equal for the HTTPS and the SSH address of a repository.
func canonicalURL(url string) string {
	return strings.ToLower(strings.ReplaceAll(urlDecoration.ReplaceAllString(url, ""), ":", "/"))
}

// remotes returns the canonical URLs of git's remotes.
func (t *tree) remotes() (urls []string) {
	config, _ := t.read(filepath.Join(t.top, ".git", "config")) // a copy of a repository has none
	for _, m := range gitRemote.FindAllSubmatch(config, -1) {
		urls = append(urls, canonicalURL(string(m[1])))
	}
	return urls
}

// isOwn reports whether a URL means this repository. A fork has another owner, so the name of a remote suffices,
// unless some source has the very address of one. Without remotes, the first plausible URL is taken.
func (c *cluster) isOwn(url string, plausible bool) bool {
	url = canonicalURL(url)
	remotes := c.remotes()
	if url == "" || slices.Contains(remotes, url) {
		return true
	}

	isNamesake := slices.ContainsFunc(remotes, func(remote string) bool { return path.Base(remote) == path.Base(url) })
	if c.ownURL == "" && ((len(remotes) == 0 && plausible) || (isNamesake && !c.namesRemote())) {
		c.ownURL = url
	}
	return url == c.ownURL
}

// namesRemote reports whether a deployer has a remote as its source. It searches the texts, because the
// answer must not depend on the root, or on the order in which deployers are followed.
func (t *tree) namesRemote() bool {
	if t.remoteNamed != nil {
		return *t.remoteNamed
	}

	remotes := t.remotes()
	isRemote := func(m [][]byte) bool { return slices.Contains(remotes, canonicalURL(string(m[1]))) }
	t.remoteNamed = new(bool)
	for file := range t.scan(t.dir).policies { // the keys are all manifests
		text, _ := t.read(file) // rendering reports the error
		*t.remoteNamed = *t.remoteNamed || slices.ContainsFunc(sourceAddress.FindAllSubmatch(text, -1), isRemote)
	}
	return *t.remoteNamed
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
