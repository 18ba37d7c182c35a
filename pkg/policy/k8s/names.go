package k8s

import "k8s.io/apimachinery/pkg/util/validation"

// ValidNamespace reports whether a namespace can have the name.
func ValidNamespace(name string) bool { return valid(name, validation.IsDNS1123Label) }

// ValidName reports whether an object can have the name.
func ValidName(name string) bool { return valid(name, validation.IsDNS1123Subdomain) }

func validLabelKey(key string) bool { return valid(key, validation.IsQualifiedName) }

func validLabelValue(value string) bool { return valid(value, validation.IsValidLabelValue) }

// valid runs one of the checks above. All of them accept a DNS label, and most texts are
// one, so their slow regular expressions are rarely needed.
func valid(text string, check func(string) []string) bool {
	return isDNSLabel(text) || len(check(text)) == 0
}

func isDNSLabel(text string) bool {
	for i, c := range []byte(text) {
		if ok := 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' && i > 0 && i < len(text)-1; !ok {
			return false
		}
	}
	return text != "" && len(text) <= validation.DNS1123LabelMaxLength
}
