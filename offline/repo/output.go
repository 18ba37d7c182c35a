package repo

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/weirnet/weir/offline/yamltext"
)

// Output returns a new copy of the objects that the repository's own command prints. Only its first call takes long.
type Output func() ([]*yamltext.Object, error)

// outputFile has the command, and stands for the file of the printed objects.
func (t *tree) outputFile() string { return filepath.Join(t.dir, ".weir.yaml") }

// awaitOutput must be called outside the limits of rendering, because the command has its own.
func (t *tree) awaitOutput() error {
	if t.Output == nil {
		return nil
	}
	if t.excluded(t.outputFile()) {
		return errors.New("--exclude matches .weir.yaml, which leaves out all that render prints; narrow the pattern")
	}
	if len(t.Roots) == 0 && len(t.values) > 0 {
		return errors.New("--set and --values do not reach the command of render; write them into that command")
	}

	_, err := t.Output()
	return err
}

func (t *tree) readOutput() (objects []*object, err error) {
	printed, err := t.Output()
	for _, o := range printed {
		keepLastKeys(o.Node)
		setLine(o.Node, 0)
		objects = append(objects, &object{Object: *o, file: t.outputFile()})
	}
	return objects, err
}

// isMissingPolicy takes an object of a file that no root has read. The command may have printed it.
func (c *cluster) isMissingPolicy(o *object) bool {
	return o.IsPolicy() && (c.Output == nil || c.find(o.Kind(), o.Namespace(), o.Name()) == nil)
}

// HelmfileByNamespace is the flag with which "helmfile template" tells the namespace of each release.
const HelmfileByNamespace = `--output-dir-template "$RENDER_DIR"/'{{or .Release.Namespace "default"}}/{{.Release.Name}}'`

// shellWord matches a path that needs no quotes.
var shellWord = regexp.MustCompile(`^\w[\w./-]*$`)

// proposeCommand returns one for the topmost helmfile. There is none if something else deploys the
// policies, as where a helmfile only installs Flux.
func (t *tree) proposeCommand(all *inventory, roots []*root) string {
	helmfiles := slices.DeleteFunc(slices.Clone(all.foreign), func(file string) bool {
		return ToolOf(file) != Helmfile || IsExample(relative(t.dir, file))
	})
	deploysPolicies := func(r *root) bool {
		return !IsExample(relative(t.dir, r.dir)) && (r.cluster.followed || (r.hasPolicies() && !IsChart(r.dir)))
	}
	if len(helmfiles) == 0 || slices.ContainsFunc(roots, deploysPolicies) {
		return ""
	}

	file := slices.MinFunc(helmfiles, func(a, b string) int { return depth(a) - depth(b) })
	if dir := filepath.Dir(file); filepath.Base(dir) == HelmfileFolder {
		file = dir
	}
	if name := relative(t.dir, file); shellWord.MatchString(name) {
		return "helmfile --file " + name + " template " + HelmfileByNamespace
	}
	return ""
}
