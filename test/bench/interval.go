package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// interval names the range that holds 90 % of the figures of resampled rounds (bootstrap).
// figure gets the numbers of the rounds that were drawn.
func interval(rounds int, figure func(drawn []int) float64) string {
	random := rand.New(rand.NewPCG(1, 2))
	figures, drawn := make([]float64, 2000), make([]int, rounds)
	for i := range figures {
		for j := range drawn {
			drawn[j] = random.IntN(rounds)
		}
		figures[i] = figure(drawn)
	}
	return fmt.Sprintf("90 %% interval %.4f to %.4f; %d rounds", quantile(figures, 0.05), quantile(figures, 0.95), rounds)
}

func pick[T any](rounds []T, drawn []int) (out []T) {
	for _, n := range drawn {
		out = append(out, rounds[n])
	}
	return out
}

// medianOf gives the line the median of the rounds, with its interval.
func (l line) medianOf(rounds []float64) line {
	l.Value = quantile(rounds, 0.5)
	l.Note = interval(len(rounds), func(drawn []int) float64 { return quantile(pick(rounds, drawn), 0.5) })
	return l
}

// comparison holds samples of Weir and of a baseline, by round.
type comparison struct {
	baseline     string
	values, base [][]float64
}

// inPairs is a comparison whose rounds have one sample each.
func inPairs(baseline string, values, base []float64) comparison {
	return comparison{baseline, slices.Collect(slices.Chunk(values, 1)), slices.Collect(slices.Chunk(base, 1))}
}

// line is the ratio of a quantile, with its interval. Rounds are drawn whole, because their
// samples depend on each other.
func (c comparison) line(what string, q, aim float64) line {
	of := func(rounds [][]float64) float64 { return quantile(slices.Concat(rounds...), q) }
	note := interval(len(c.values), func(drawn []int) float64 { return of(pick(c.values, drawn)) / of(pick(c.base, drawn)) })
	return line{What: what, Value: of(c.values) / of(c.base), Unit: "x", Baseline: c.baseline, Aim: aim,
		Note: fmt.Sprintf("%s; %.4g against %.4g", note, of(c.values), of(c.base))}
}
