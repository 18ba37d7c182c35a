package cmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
)

// recordedFile is a file of flows whose warnings go to the standard error; "-" is stdin.
func (a *app) recordedFile(name string, stdin io.Reader) recording.File {
	warn := func(warning string) { a.stderr().warn(warning) }
	return recording.File{Name: name, Stdin: stdin, Warn: warn}
}

// policyFiles are paths that are read with the --namespace and the streams of a command.
func policyFiles(c *cobra.Command, paths ...string) recording.PolicyFiles {
	var printer warningPrinter
	files := recording.PolicyFiles{
		Paths: paths,
		Stdin: c.InOrStdin(),
		Warn:  func(warnings ...source.Problem) { printer.print(c, warnings) },
	}
	if namespace := c.Flags().Lookup("namespace"); namespace.Changed {
		files.Namespace = workspace.Flag[string]{Value: namespace.Value.String(), Given: true}
	}
	return files
}
