package main

import (
	"flag"
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	system := flag.String("os", "darwin", "the system, as in GOOS")
	flag.Parse()

	if err := check(*system, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "portable:", err)
		os.Exit(1)
	}
}

func check(system string, patterns []string) error {
	loaded, err := packages.Load(&packages.Config{
		// With NeedDeps, the imported packages are read from their sources too, including the bodies of functions.
		Mode:  packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes,
		Env:   append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0"),
		Tests: true,
	}, patterns...)
	if err != nil {
		return fmt.Errorf("load the packages for %s: %w", system, err)
	}

	if packages.PrintErrors(loaded) > 0 {
		return fmt.Errorf("this does not compile for %s; move what needs Linux into a file with the build tag linux", system)
	}
	return nil
}
