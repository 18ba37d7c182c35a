package spell

import "strings"

// Near returns the known word that is closest to a word and differs from it in at most two
// letters, whatever their case; "" if there is none. In a tie, a word of the same letters wins, then one of the same length.
func Near(word string, known []string) string {
	best, least := "", 3
	for _, k := range known {
		if max(len(k)-len(word), len(word)-len(k)) > least {
			continue
		}
		if d := Distance(strings.ToLower(word), strings.ToLower(k)); d < least || d == least && best != "" && len(k) == len(word) && !sameLetters(best, word) {
			best, least = k, d
		}
	}
	return best
}

func sameLetters(a, b string) bool {
	return len(a) == len(b) && !strings.ContainsFunc(a, func(r rune) bool { return strings.Count(a, string(r)) != strings.Count(b, string(r)) })
}

// Distance is the number of bytes to insert, delete or replace to make one word
// of the other (Levenshtein 1966).
func Distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		diagonal := row[0]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := diagonal
			if a[i-1] != b[j-1] {
				cost++
			}
			diagonal = row[j]
			row[j] = min(cost, row[j]+1, row[j-1]+1)
		}
	}
	return row[len(b)]
}
