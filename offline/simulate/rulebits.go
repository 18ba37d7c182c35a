package simulate

import "math/bits"

// ruleBits is a set of rule numbers. The first policies of a cluster add a number for each pair of workloads.
type ruleBits []uint64

func (s *ruleBits) grow(words int) {
	if missing := words - len(*s); missing > 0 {
		*s = append(*s, make([]uint64, missing)...)
	}
}

// add leaves out 0, which is the number of no rule.
func (s *ruleBits) add(numbers []int) {
	for _, n := range numbers {
		if n != 0 {
			s.grow(n/64 + 1)
			(*s)[n/64] |= 1 << (n % 64)
		}
	}
}

func (s *ruleBits) unite(other ruleBits) {
	s.grow(len(other))
	for i, word := range other {
		(*s)[i] |= word
	}
}

// sorted returns the numbers.
func (s ruleBits) sorted() (numbers []int) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 {
			numbers = append(numbers, 64*i+bits.TrailingZeros64(word))
		}
	}
	return numbers
}
