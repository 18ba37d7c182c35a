package inventory

import (
	"regexp"
	"slices"
	"strings"
)

// key has the words of a variable, a flag or a field, in lower case.
type key []string

var wordOfKey = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)

func keyOf(name string) key {
	words := wordOfKey.FindAllString(name, -1)
	for i, word := range words {
		words[i] = strings.ToLower(word)
	}
	return words
}

// has reports whether the key contains one of the words, or its plural.
func (k key) has(words ...string) bool {
	return slices.ContainsFunc(k, func(own string) bool {
		return slices.Contains(words, own) || slices.Contains(words, strings.TrimSuffix(own, "s"))
	})
}

func (k key) last() key { return k[max(0, len(k)-1):] }

// endsIn reports whether the key's last word ends in a suffix. So it also finds "host" in PGHOST.
func (k key) endsIn(suffix string) bool { return len(k) > 0 && strings.HasSuffix(k[len(k)-1], suffix) }

// namesHost reports whether a plain word under this key is a host.
func (k key) namesHost() bool {
	return k.endsIn("host") ||
		k.last().has("host", "hostname", "addr", "address", "addresses", "server", "url", "uri", "endpoint", "broker", "upstream", "dsn")
}

func (k key) isSecret() bool {
	isProxyPass := k.has("proxy", "grpc", "fastcgi", "uwsgi")
	return k.endsIn("password") || k.last().has("passwd", "pwd", "secret", "token", "key") || (k.last().has("pass") && !isProxyPass)
}

// holdsNoCall reports whether the value under this key is no server that the pod calls. Such values are a listener, a
// filter such as NO_PROXY, prose and credentials.
func (k key) holdsNoCall() bool {
	return k.isSecret() || k.last().has("description", "image") ||
		k.has("advertise", "advertised", "listen", "bind", "allowed", "trusted", "cors", "no")
}

func (k key) isForBrowsers() bool {
	return k.has("href", "link", "icon", "logo", "doc", "documentation", "help", "runbook", "homepage", "schema", "xmlns",
		"redirect", "callback", "origin", "public", "external", "browser")
}
