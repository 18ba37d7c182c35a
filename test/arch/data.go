package arch

import (
	"bufio"
	"fmt"
	"os"
	"strings"
)

// Problem is one breach of a rule.
type Problem struct {
	Rule string // short name of the rule
	Text string // what is wrong and what to do
}

// String prints "rule: text".
func (p Problem) String() string { return p.Rule + ": " + p.Text }

// eachLine calls fn with the words of every line that is not blank or a comment.
func eachLine(path string, fn func(words []string) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	sc := bufio.NewScanner(file)
	for n := 1; sc.Scan(); n++ {
		line, _, _ := strings.Cut(sc.Text(), "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if err := fn(words); err != nil {
			return fmt.Errorf("%s:%d: %w", path, n, err)
		}
	}
	return sc.Err()
}
