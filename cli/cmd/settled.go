package cmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/internal/offline/settled"
)

// settledFlag is --require-settled.
type settledFlag struct{ requireSettled bool }

func (f *settledFlag) addSettledFlag(c *cobra.Command) {
	c.Flags().BoolVar(&f.requireSettled, "require-settled", false,
		"exit with code 1 unless every workload is settled: policies from the first two thirds of the record allow its later connections")
}

// reportSettled prints a report, and returns errNo if it does not meet the flag.
func (f *settledFlag) reportSettled(to io.Writer, r settled.Report) error {
	for _, line := range r.Lines() {
		_, _ = fmt.Fprintln(to, line)
	}
	if !f.requireSettled || r.AllSettled() {
		return nil
	}

	_, _ = fmt.Fprintln(to, "--require-settled is not met; record for longer, or leave workloads out with --namespace or --since")
	return errNo
}
