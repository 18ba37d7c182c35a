package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	cli "github.com/weirnet/weir/cli/cmd"
	agent "github.com/weirnet/weir/daemon/cmd"
	"github.com/weirnet/weir/pkg/version"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: manual DIR")
	}
	errs := []error{os.Unsetenv("WEIR_SOCKET_PATH")} // the default of a flag
	dir := func(name string) string {
		path := filepath.Join(args[0], name)
		errs = append(errs, os.MkdirAll(path, 0o755))
		return path
	}
	man, bash, zsh, fish := dir("man/man1"), dir("bash-completion/completions"), dir("zsh/vendor-completions"), dir("fish/vendor_completions.d")
	weir := cli.Root()
	errs = append(errs, weir.GenBashCompletionFileV2(bash+"/weir", true), weir.GenZshCompletionFile(zsh+"/_weir"), weir.GenFishCompletionFile(fish+"/weir.fish", true))
	for _, root := range []*cobra.Command{weir, agent.Root()} {
		toMarkdown(root)
		errs = append(errs, doc.GenManTree(root, &doc.GenManHeader{Source: "Weir " + version.String(), Manual: "Weir"}, man))
	}
	return errors.Join(errs...)
}

// toMarkdown protects the help texts, which cobra reads as Markdown.
func toMarkdown(c *cobra.Command) {
	escape := strings.NewReplacer("*", `\*`, "_", `\_`, "<", `\<`).Replace
	paragraphs := strings.Split(c.Long, "\n\n")
	for i, p := range paragraphs {
		if paragraphs[i] = escape(p); strings.Contains(p, "  ") { // a table
			paragraphs[i] = "```\n" + p + "\n```"
		}
	}
	c.Long, c.DisableAutoGenTag = strings.Join(paragraphs, "\n\n"), true
	c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) { f.Usage = escape(f.Usage) })
	for _, child := range c.Commands() {
		toMarkdown(child)
	}
}
