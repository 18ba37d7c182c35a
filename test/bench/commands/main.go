package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

var (
	binary   = flag.String("weir", "bin/weir", "the binary to measure, which may be of another version")
	pattern  = flag.String("rows", "", "measure only the rows whose names match this regular expression; a name ends with the shape")
	sizeList = flag.String("sizes", "30,300,3000", "the numbers of workloads")
	limit    = flag.Duration("limit", time.Minute, "stop a run at this CPU time, and leave out the larger sizes of its row")
	keep     = flag.String("keep", "", "write the inputs into this directory, and keep them")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "commands:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	sizes, errSizes := parseSizes(*sizeList)
	rows, errRows := chooseRows(*pattern, len(sizes))
	weir, errBinary := filepath.Abs(*binary)
	if err := errors.Join(errSizes, errRows, errBinary); err != nil {
		return err
	}

	scratch, err := os.MkdirTemp("", "weir-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }()

	r := runner{binary: weir, limit: *limit, in: input{estate: newEstate(0, false), dir: scratch}}
	start, err := r.measure(ctx, benchCase{command: "--version"})
	if err != nil {
		return err
	}

	for i, size := range sizes {
		for _, shape := range allShapes {
			due := slices.DeleteFunc(slices.Clone(rows), func(r *row) bool { return r.shape != shape || r.hasEnded() })
			if len(due) == 0 {
				continue
			}

			fmt.Fprintf(os.Stderr, "%d workloads, %s\n", size, shape)
			if r.in, err = writeInput(filepath.Join(cmp.Or(*keep, scratch), fmt.Sprint(shape, "-", size)), shape, size); err != nil {
				return err
			}
			if err := r.measureRows(ctx, due, i, scratch); err != nil {
				return err
			}
		}
	}

	if err := writeTable(os.Stdout, rows, sizes, start.cpu); err != nil {
		return err
	}
	if slices.ContainsFunc(rows, func(r *row) bool { return slices.ContainsFunc(r.costs, cost.hasFailed) }) {
		return errors.New("some cases have failed; the table says why")
	}
	return nil
}

// measureRows fills in one column, with stand-ins for an agent and an API server that have the runner's input.
func (r runner) measureRows(ctx context.Context, rows []*row, column int, scratch string) error {
	ctx, stopAgent := context.WithCancel(ctx)
	defer stopAgent()

	sockets, err := os.MkdirTemp(scratch, "agent")
	if err != nil {
		return err
	}
	if r.socket, err = serveAgent(ctx, sockets, r.in); err != nil {
		return err
	}

	if r.kubeconfig, err = serveAPI(ctx, sockets, r.in); err != nil {
		return err
	}

	for _, one := range rows {
		one.costs[column], err = r.measure(ctx, one.benchCase)
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
	}
	return nil
}

func parseSizes(list string) (sizes []int, err error) {
	for word := range strings.SplitSeq(list, ",") {
		size, err := strconv.Atoi(word)
		if err != nil || size < 1 {
			return nil, fmt.Errorf("-sizes: %q is not a number of workloads", word)
		}
		sizes = append(sizes, size)
	}
	slices.Sort(sizes)
	return sizes, nil
}

func chooseRows(pattern string, sizes int) (rows []*row, err error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("-rows: %w", err)
	}

	for _, c := range cases {
		if c.shapes == nil {
			c.shapes = []string{plain}
		}
		for _, shape := range c.shapes {
			if name := fmt.Sprint(c, ", ", shape); wanted.MatchString(name) {
				rows = append(rows, &row{benchCase: c, shape: shape, name: name, costs: make([]cost, sizes)})
			}
		}
	}
	if rows == nil {
		return nil, fmt.Errorf("-rows: no name matches %q", pattern)
	}
	return rows, nil
}
