package changes

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"

	"github.com/weirnet/weir/offline/yamltext"
)

// Nothing tells which files the command of render has read. So the change of a file counts as
// compared only if the output has gained and lost the same words.

var inputWord = regexp.MustCompile(`[\w./-]+`)

// wordChanges holds how often each word was added. The number is negative for a removed word, and never zero.
type wordChanges map[string]int

func changedWords(old, now string) wordChanges {
	changes := wordChanges{}
	for _, word := range inputWord.FindAllString(old, -1) {
		changes[word]--
	}
	for _, word := range inputWord.FindAllString(now, -1) {
		changes[word]++
	}
	maps.DeleteFunc(changes, func(_ string, n int) bool { return n == 0 })
	return changes
}

// outputEffect is what a change does to the output of render.
type outputEffect struct {
	inAll, inPolicies wordChanges
	altersPolicies    bool // in more than their names, labels and annotations
}

func effectBetween(old, now []*yamltext.Object) outputEffect {
	values := func(l leaves) string { return fmt.Sprint(slices.Collect(maps.Values(l))) }
	oldPolicies, newPolicies := documentLeaves(policiesAmong(old)), documentLeaves(policiesAmong(now))
	return outputEffect{
		inAll:          changedWords(values(documentLeaves(old)), values(documentLeaves(now))),
		inPolicies:     changedWords(values(oldPolicies), values(newPolicies)),
		altersPolicies: len(changedLeaves(oldPolicies, newPolicies)) > 0,
	}
}

// changedInput is a file that the command may have read.
type changedInput struct {
	name   string
	words  wordChanges
	leaves [][2]string    // the changed values; nil unless it is plain YAML
	edits  map[string]int // how often each word is added or removed in all inputs
}

func (c *comparison) changedInputs(names []string) (inputs []changedInput) {
	edits := map[string]int{}
	for _, name := range names {
		oldText, newText := c.old.text(name), c.now.text(name)
		in := changedInput{name: name, words: changedWords(withoutComments(oldText), withoutComments(newText)), edits: edits}
		if old, now, ok := c.documents(name); ok {
			in.leaves = changedLeaves(documentLeaves(old), documentLeaves(now))
		}

		for word, n := range in.words {
			edits[word] += max(n, -n)
		}
		inputs = append(inputs, in)
	}
	return inputs
}

// showsIn reports whether some words of the file change in the output too, and often enough for all inputs.
func (in changedInput) showsIn(output wordChanges, words []string) bool {
	return len(words) > 0 && !slices.ContainsFunc(words, func(word string) bool {
		n := output[word]
		isSwitch := word == "true" || word == "false" // too common to tell which file has changed it
		goesSameWay := n*in.words[word] > 0
		coversAllEdits := max(n, -n) >= in.edits[word]
		return isSwitch || !goesSameWay || !coversAllEdits
	})
}

func (in changedInput) leavesMissingIn(output wordChanges) [][2]string {
	return slices.DeleteFunc(slices.Clone(in.leaves), func(leaf [2]string) bool {
		words := slices.DeleteFunc(inputWord.FindAllString(leaf[1], -1), func(word string) bool { return in.words[word] == 0 })
		return in.showsIn(output, words)
	})
}

func (in changedInput) isShownBy(output wordChanges) bool {
	if in.leaves == nil {
		return in.showsIn(output, slices.Collect(maps.Keys(in.words)))
	}
	return len(in.leavesMissingIn(output)) == 0
}

// mayHaveAlteredPolicies is false for a change that the output shows, and only outside its policies.
func (in changedInput) mayHaveAlteredPolicies(effect outputEffect) bool {
	isInPolicies := func(word string) bool { return effect.inPolicies[word] != 0 }
	return !in.isShownBy(effect.inAll) || slices.ContainsFunc(slices.Collect(maps.Keys(in.words)), isInPolicies)
}

// checkInputs takes a change that concerns policies and that the output does not show for not judged,
// unless the printed policies differ and no other file can be the cause.
func (c *comparison) checkInputs(names []string, effect outputEffect) {
	inputs := c.changedInputs(slices.DeleteFunc(names, func(name string) bool { return c.now.Excludes(name) || c.hasMoved(name) }))
	for _, in := range inputs {
		isOtherCause := func(other changedInput) bool { return other.name != in.name && other.mayHaveAlteredPolicies(effect) }
		isCause := effect.altersPolicies && !slices.ContainsFunc(inputs, isOtherCause)

		if setting := c.unshownSetting(in, effect); setting != "" && !isCause {
			c.notJudged(in.name, 0, "the file changes "+setting+", which the output of render does not show; if it is for another environment, "+
				"exclude it and give that its own run (https://weirnet.github.io/weir/ci/#other-environments)")
		}
	}
}

// unshownSetting names a changed value that concerns policies and is missing in the output; "" if there is none.
func (c *comparison) unshownSetting(in changedInput, effect outputEffect) string {
	leavesWithRelease := !c.now.files[in.name] && effect.altersPolicies
	if leavesWithRelease || c.now.isNeverInput(in.name) {
		return ""
	}

	if path.Ext(in.name) == ".gotmpl" && !in.isShownBy(effect.inPolicies) {
		if what, _ := c.policyChangeIn(in.name); what != "" {
			return "a setting of policies"
		}
	}

	missing := in.leavesMissingIn(effect.inAll)
	if !effect.altersPolicies && len(c.shapesIn(in.name)) > 0 {
		return "a rule"
	}
	return cmp.Or(policySetting(in.leavesMissingIn(effect.inPolicies), nil), policySetting(missing, c.selected), c.usedValueAmong(in.name, missing))
}

// hasMoved reports whether a file is on one side only, and the other side has its text under another such name.
func (c *comparison) hasMoved(name string) bool {
	from, to := c.old, c.now
	if to.files[name] {
		from, to = to, from
	}
	return !to.files[name] && slices.ContainsFunc(c.changed, func(other string) bool {
		return !from.files[other] && bytes.Equal(from.text(name), to.text(other))
	})
}
