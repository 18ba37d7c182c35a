package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

const (
	// allowedGrowth is how much faster than the input the CPU time may grow.
	allowedGrowth = 1.5
	// noise is the least CPU time from which growth is computed.
	noise = 20 * time.Millisecond

	aimCPU    = 5 * time.Second
	aimMemory = 500 << 20
)

// row is a case in one shape.
type row struct {
	benchCase
	shape, name string
	costs       []cost // by size
}

// largest returns the last cost that was measured, and its index.
func (r *row) largest() (cost, int) {
	for i, c := range slices.Backward(r.costs) {
		if c != (cost{}) {
			return c, i
		}
	}
	return cost{}, 0
}

// hasEnded reports whether larger sizes would tell nothing more.
func (r *row) hasEnded() bool {
	last, _ := r.largest()
	return last.problem != ""
}

// badness puts the rows that were stopped or have failed before all others.
func (r *row) badness() time.Duration {
	last, i := r.largest()
	if last.problem != "" && last.problem != refused {
		return time.Duration(len(r.costs)-i)*24*time.Hour + last.cpu
	}
	return last.cpu
}

// judge compares the two largest sizes. start is the CPU time that a command needs before it does anything.
func (r *row) judge(sizes []int, start time.Duration) (growth, remark string) {
	large, i := r.largest()
	if large.problem != "" || i == 0 {
		return "-", large.problem
	}
	if r.request != "" {
		start = 0
	}

	small := r.costs[i-1]
	ofTime := float64(max(large.cpu-start, noise)) / float64(max(small.cpu-start, noise))
	ofOutput := float64(large.output) / float64(max(small.output, 1))
	allowed := allowedGrowth * float64(sizes[i]) / float64(sizes[i-1])
	switch {
	case ofTime > allowed && ofOutput > allowed:
		remark = fmt.Sprintf("the output grows %.0f times", ofOutput)
	case ofTime > allowed:
		remark = "grows too fast"
	case large.cpu > aimCPU || large.memory > aimMemory:
		remark = "misses the aim"
	}
	return fmt.Sprintf("%.0f", ofTime), remark
}

// writeTable prints the rows, the worst first. The memory is that of the largest size.
func writeTable(w io.Writer, rows []*row, sizes []int, start time.Duration) error {
	head := []string{"CASE"}
	for _, size := range sizes {
		head = append(head, fmt.Sprint(size, " WORKLOADS"))
	}
	lines := []string{strings.Join(append(head, "MiB", "GROWTH", "REMARK"), "\t")}

	slices.SortStableFunc(rows, func(a, b *row) int { return cmp.Compare(b.badness(), a.badness()) })
	for _, r := range rows {
		cells := []string{r.name}
		for _, c := range r.costs {
			cells = append(cells, c.seconds())
		}
		large, _ := r.largest()
		growth, remark := r.judge(sizes, start)
		lines = append(lines, strings.Join(append(cells, fmt.Sprint(large.memory>>20), growth, cmp.Or(remark, "-")), "\t"))
	}

	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if _, err := fmt.Fprintln(table, strings.Join(lines, "\n")); err != nil {
		return err
	}
	return table.Flush()
}

func (c cost) seconds() string {
	switch {
	case c == cost{}:
		return "-"
	case c.problem == stopped:
		return fmt.Sprintf(">%.2f s", c.cpu.Seconds())
	}
	return fmt.Sprintf("%.2f s", c.cpu.Seconds())
}
