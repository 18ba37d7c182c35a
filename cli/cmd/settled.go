package cmd

import (
	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/suggest"
)

// settledFlag is --require-settled.
type settledFlag struct{ requireSettled bool }

func (f *settledFlag) addSettledFlag(c *cobra.Command) {
	c.Flags().BoolVar(&f.requireSettled, "require-settled", false,
		"exit with code 1 unless every workload is settled: policies from the first two thirds of the record allow its later connections")
}

// isMet reports whether a command may go on.
func (f *settledFlag) isMet(r suggest.SettledReport) bool { return !f.requireSettled || r.AllSettled() }

// reportSettled prints a report, and returns errNo if it does not meet the flag. It calls a record too short only
// where a long one is needed, as for rules of single workloads. Elsewhere the line about the coverage gives the length.
func (f *settledFlag) reportSettled(to stream, r suggest.SettledReport, needsLongRecord bool) error {
	if !r.TooShort || needsLongRecord || f.requireSettled {
		_ = to.print(r.Lines()...)
	}
	if f.isMet(r) {
		return nil
	}

	_ = to.print("--require-settled is not met; record for longer, or leave workloads out with --namespace or --since")
	return errNo
}
