package inventory

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// unknown stands for the value of a variable that cannot be read. No host has it.
const unknown = "\x00"

// ConfiguredAddress is text that may name a server. It counts if it is in a URL, has the form host:port, names a Service with its
// namespace, or stands under a key such as DB_HOST.
type ConfiguredAddress struct {
	Host       string // in lower case
	Port       uint16 // 0: none is given
	SchemePort uint16 // the usual one of its URL; 0: not known
	// IsMarked says that a scheme, a port or its key shows it to be an address. Any other is just a dotted word.
	IsMarked    bool
	ForBrowsers bool // its key speaks of links or redirects
}

var schemePorts = map[string]uint16{
	"http": 80, "https": 443, "ws": 80, "wss": 443, "ssh": 22, "smtp": 25, "smtps": 465, "ldap": 389, "ldaps": 636,
	"postgres": 5432, "postgresql": 5432, "mysql": 3306, "mongodb": 27017, "redis": 6379, "rediss": 6379,
	"amqp": 5672, "amqps": 5671, "mqtt": 1883, "nats": 4222,
}

var (
	schemesWithoutHost = []string{"file", "unix", "sqlite", "s3", "gs", "spiffe"}

	comment     = regexp.MustCompile(`(^|\s)(#|//\s).*|^\s*;.*`)
	keyedLine   = regexp.MustCompile(`^[\s"'-]*(?:export )?([A-Za-z_][\w.-]*)(?:["']\s*:|:\s|:$|\s*=|\s)(.*)`)
	urlStart    = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+]*://`)
	word        = regexp.MustCompile(`(?:([\w.-]+)=["']?)?([^\s,;=()\[\]{}<>"']+)`)
	credentials = regexp.MustCompile(`\S*@`)
	hostAndPort = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]{0,252}|\[[0-9a-f:]+\])(?::(\d+|\x00))?$`)
	outsideName = regexp.MustCompile(`^([a-z0-9-]+\.)+[a-z]{2,}\.?$`)
	exampleName = regexp.MustCompile(`(^|\.)(localhost|invalid|example|example\.(com|net|org))\.?$`)

	// A password in base64 can begin with two slashes, and then its user looks like a scheme.
	schemeInCredentials = regexp.MustCompile(`://[^\s,;/@"']*://.*@`)
)

// addressesIn reads one value. In a text of several lines, each has its own key, and an item of a list has the key above it.
func addressesIn(name, text string) (found []ConfiguredAddress) {
	k := keyOf(name)
	if k.isSecret() {
		return nil
	}
	if !strings.Contains(strings.TrimSpace(text), "\n") {
		return k.addressesIn(text)
	}

	k = nil
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if settings := comment.ReplaceAllString(line, ""); !strings.Contains(settings, "://") || !strings.Contains(line[len(settings):], "@") {
			line = settings // otherwise the sign of a comment may be in a password
		}
		if parts := keyedLine.FindStringSubmatch(line); parts != nil {
			k, line = keyOf(parts[1]), parts[2]
		}
		found = append(found, k.addressesIn(strings.TrimPrefix(line, "- "))...)
	}
	return found
}

func (k key) addressesIn(line string) []ConfiguredAddress {
	if k.holdsNoCall() {
		return nil
	}

	line = schemeInCredentials.ReplaceAllString(line, "://")
	schemes := urlStart.FindAllString(line, -1)
	parts := urlStart.Split(line, -1)
	found := k.wordsIn(parts[0])
	for i, scheme := range schemes {
		hosts, rest := cutURL(parts[i+1])
		found = append(found, withScheme(hosts, scheme)...)
		found = append(found, key(nil).wordsIn(rest)...)
	}

	for i := range found {
		found[i].ForBrowsers = k.isForBrowsers()
	}
	return found
}

// cutURL takes the text after a scheme, and returns the hosts of the URL and the text after it.
// A password is seldom escaped, so everything up to the last @ is dropped unless it clearly lies in a path.
func cutURL(text string) (hosts []ConfiguredAddress, rest string) {
	const endOfURL, endOfHosts = " \t\n\"'<>`", "/?#;)}"
	text = strings.TrimLeft(text, "/") // as in dns:///host of gRPC

	url := before(text, endOfURL)
	authority := before(url, endOfHosts)
	hosts = parseHosts(authority)
	if hosts != nil && (!strings.Contains(authority, ":") || !strings.Contains(text, "@")) {
		return hosts, text[len(url):]
	}

	at := strings.LastIndex(text, "@")
	if at < 0 {
		return nil, ""
	}
	url = before(text[at+1:], endOfURL)
	return parseHosts(before(url, endOfHosts)), text[at+1+len(url):]
}

func before(text, separators string) string {
	if i := strings.IndexAny(text, separators); i >= 0 {
		return text[:i]
	}
	return text
}

// parseHosts returns nil unless all items of the list are valid.
func parseHosts(list string) (hosts []ConfiguredAddress) {
	if !strings.HasPrefix(list, "[") {
		list = strings.TrimRight(list, ",]") // of a list of URLs
	}
	for item := range strings.SplitSeq(list, ",") {
		a, isValid := parseHostPort(item)
		if !isValid {
			return nil
		}
		hosts = append(hosts, a)
	}
	return hosts
}

func parseHostPort(text string) (a ConfiguredAddress, isValid bool) {
	text = strings.ToLower(text)
	if whole, hasSuffix := strings.CutSuffix(text, unknown); hasSuffix && strings.Contains(strings.TrimSuffix(whole, ":"), ":") {
		text = whole // as in host:80$request_uri
	}
	parts := hostAndPort.FindStringSubmatch(text)
	if parts == nil {
		return a, false
	}

	a = ConfiguredAddress{Host: strings.Trim(parts[1], "[]"), IsMarked: parts[2] != ""}
	if parts[2] == "" || parts[2] == unknown {
		return a, true
	}
	port, err := strconv.ParseUint(parts[2], 10, 16)
	if err != nil {
		return ConfiguredAddress{}, false
	}
	a.Port = uint16(port)
	return a, true
}

func withScheme(hosts []ConfiguredAddress, scheme string) []ConfiguredAddress {
	scheme = strings.ToLower(before(scheme, "+:"))
	if slices.Contains(schemesWithoutHost, scheme) {
		return nil
	}

	for i := range hosts {
		if hasPort := hosts[i].IsMarked; !hasPort {
			hosts[i].SchemePort = schemePorts[scheme]
		}
		hosts[i].IsMarked = true
	}
	return hosts
}

// wordsIn reads a text without URLs. A word may have a key of its own, as in "host=db user=shop".
func (k key) wordsIn(text string) (found []ConfiguredAddress) {
	isList := !strings.ContainsAny(strings.ReplaceAll(strings.TrimSpace(text), ", ", ","), " \t@/")

	for _, match := range word.FindAllStringSubmatch(credentials.ReplaceAllString(text, ""), -1) {
		own := keyOf(match[1])
		a, isValid := parseHostPort(before(match[2], "/"))
		if !isValid || own.holdsNoCall() {
			continue
		}

		a.IsMarked = a.IsMarked || own.namesHost() || (own == nil && isList && k.namesHost())
		if a.IsMarked || strings.Contains(a.Host, ".") {
			found = append(found, a)
		}
	}
	return found
}

// MayBeOutside reports whether a pod may call the host, given that it is no Service. A link for browsers is no call.
func (a ConfiguredAddress) MayBeOutside() bool {
	if !a.IsMarked || a.ForBrowsers {
		return false
	}
	if addr, err := netip.ParseAddr(a.Host); err == nil {
		return addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast()
	}
	return outsideName.MatchString(a.Host) && !exampleName.MatchString(a.Host)
}
