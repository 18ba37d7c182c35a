package sysdump

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
)

// harmless are the fields whose values Weir chooses, as KEY or PARENT.KEY.
var harmless = strings.Fields(`state verdict breaks type kind direction proto section station how level module msg action version apiVersion
	components.name maps.name routing encryption masquerade ipam policy-enforcement log-level log-format`)

var (
	word      = regexp.MustCompile(`[^\s/=,;!()\[\]{}"\\]+`)
	fieldName = regexp.MustCompile(`^[A-Za-z][\w-]*$`)
	// plain matches small numbers, durations, times and a few fixed words.
	plain = regexp.MustCompile(`^(\d{0,7}|(\d+(\.\d+)?(h|m|s|ms|µs|ns))+|\d{4}-\d\d-\d\dT[\d:.+Z-]+|true|false|TCP|UDP|SCTP|k8s|cidr|reserved:(host|init|world|remote-node))$`)
	// attribute matches KEY=VALUE in a line of slog, or any other word.
	attribute = regexp.MustCompile(`([\w.-]+)=("(?:[^"\\]|\\.)*"?|\S*)|\S+`)
)

// redactor replaces names and addresses. The same one gets the same alias in all parts. Aliases
// are numbered and not hashed, so nobody can test a guess.
type redactor struct{ aliases map[string]string }

func (r *redactor) part(name string, data []byte, problem error) ([]byte, error) {
	if problem != nil {
		problem = errors.New("failed; the reason is redacted")
	}
	if len(data) == 0 || name == "versions.txt" {
		return data, problem
	}
	switch path.Ext(name) {
	case ".log":
		var out bytes.Buffer
		for line := range strings.Lines(string(data)) {
			out.WriteString(r.logLine(strings.TrimSuffix(line, "\n")) + "\n")
		}
		return out.Bytes(), problem
	case ".json":
		var out bytes.Buffer
		if json.Indent(&out, r.json(data), "", "  ") == nil {
			return append(out.Bytes(), '\n'), problem
		}
	}
	return nil, errors.New("left out, because it cannot be redacted")
}

func (r *redactor) logLine(line string) string {
	if !strings.HasPrefix(line, "time=") {
		if out := r.json([]byte(line)); out != nil {
			return string(out)
		}
		return r.text(line)
	}
	return attribute.ReplaceAllStringFunc(line, func(s string) string {
		switch m := attribute.FindStringSubmatch(s); {
		case m[1] == "":
			return r.text(s)
		case slices.Contains(harmless, m[1]):
			return s
		default:
			return m[1] + "=" + r.text(m[2])
		}
	})
}

// json returns nil if data is not JSON.
func (r *redactor) json(data []byte) []byte {
	var v any
	d := json.NewDecoder(bytes.NewReader(data))
	if d.UseNumber(); !json.Valid(data) || d.Decode(&v) != nil {
		return nil
	}
	out, _ := json.Marshal(r.value("", "", v))
	return out
}

func (r *redactor) value(parent, key string, v any) any {
	switch v := v.(type) {
	case string:
		if !slices.Contains(harmless, key) && !slices.Contains(harmless, parent+"."+key) {
			return r.text(v)
		}
	case []any:
		for i := range v {
			v[i] = r.value(parent, key, v[i])
		}
	case map[string]any:
		out := map[string]any{}
		for k, field := range v {
			if strings.EqualFold(key, "labels") || !fieldName.MatchString(k) { // the key is data too, such as a prefix
				out[r.text(k)] = r.value("", key, field)
			} else {
				out[k] = r.value(key, k, field)
			}
		}
		return out
	}
	return v
}

func (r *redactor) text(s string) string { return word.ReplaceAllStringFunc(s, r.word) }

func (r *redactor) word(w string) string {
	switch addr, err := netip.ParseAddr(w); {
	case plain.MatchString(w) || addr.IsUnspecified():
		return w
	case addr.Is4():
		return r.alias("ipv4-", w)
	case err == nil:
		return r.alias("ipv6-", w)
	case strings.HasSuffix(w, ":"):
		trimmed := strings.TrimRight(w, ":")
		return r.word(trimmed) + w[len(trimmed):]
	case strings.Count(w, ":") == 1: // ADDRESS:PORT, FILE:LINE or SOURCE:LABEL
		left, right, _ := strings.Cut(w, ":")
		return r.word(left) + ":" + r.word(right)
	}
	return r.alias("x", w)
}

func (r *redactor) alias(prefix, w string) string {
	if r.aliases[w] == "" {
		r.aliases[w] = fmt.Sprint(prefix, len(r.aliases)+1)
	}
	return r.aliases[w]
}
