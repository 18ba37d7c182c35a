package inventory

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// A time or long number, a hash, or letters and digits that alternate.
	randomWord = regexp.MustCompile(`\d{5}|^[0-9a-f]{7,}$|\d[a-z]+\d`)
	// The alphabet of generateName has no vowels.
	suffixWord  = regexp.MustCompile(`^[bcdfghj-np-tv-xz24-9]{4,}$`)
	counterWord = regexp.MustCompile(`^v?\d+$`)
	letters     = regexp.MustCompile(`^[a-z]+$`)

	// abbreviations only look like suffixes.
	abbreviations = strings.Fields("ctrl dhcp grpc hdfs html http https mgmt mqtt mssql pgsql psql rtmp rtsp sftp smtp snmp tftp xmpp")
	// trackWords tell the twins of a release apart.
	trackWords = strings.Fields("baseline blue canary green preview primary stable")
	// stateWords are roles and phases, which change while a pod runs.
	stateWords = strings.Fields("active follower leader master passive pending ready replica running secondary slave standby")
)

func words(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
}

func isRandom(word string) bool {
	return randomWord.MatchString(word) || (suffixWord.MatchString(word) && !slices.Contains(abbreviations, word))
}

func isGenerated(word string) bool { return isRandom(word) || counterWord.MatchString(word) }

// isSerial reports whether a word only tells replicas apart: a generated one, or a single letter, by which some
// controllers count.
func isSerial(word string) bool { return isGenerated(word) || len(word) == 1 }

// stem returns a name without some words. A first word that has only letters counts as chosen by a person.
func stem(name string, drop func(word string) bool) string {
	var kept []string
	for i, word := range words(name) {
		if (i == 0 && letters.MatchString(word)) || !drop(word) {
			kept = append(kept, word)
		}
	}
	return strings.Join(kept, "-")
}

func looksGenerated(value string) bool {
	return stem(value, isGenerated) != strings.Join(words(value), "-")
}

// hasWords reports whether a value has words, and a name has all of them.
func hasWords(name, value string) bool {
	all, some := words(name), words(value)
	return len(some) > 0 && !slices.ContainsFunc(some, func(word string) bool { return !slices.Contains(all, word) })
}
