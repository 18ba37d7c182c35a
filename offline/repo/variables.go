package repo

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"github.com/fluxcd/pkg/envsubst"
	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
)

// variable matches ${NAME} and ${NAME:=default}.
var variable = regexp.MustCompile(`\$\{([A-Za-z_]\w*)(:?[=-][^{}]*)?\}`)

// Fill replaces the variables of a text that have a value.
func Fill(text string, vars map[string]string) string {
	return variable.ReplaceAllStringFunc(text, func(use string) string {
		if value, ok := vars[variable.FindStringSubmatch(use)[1]]; ok {
			return value
		}
		return use
	})
}

func fillVariables(n *yaml.Node, vars map[string]string) {
	if len(vars) > 0 {
		yamltext.EachScalar(n, "", func(_ string, n *yaml.Node) { setScalar(n, Fill(n.Value, vars)) })
	}
}

// substitute does what Flux does after a build, but keeps a variable without value or default:
// the cluster may have a value that the repository lacks.
func substitute(n *yaml.Node, vars map[string]string) {
	yamltext.EachScalar(n, "", func(_ string, n *yaml.Node) {
		if !strings.Contains(n.Value, "${") {
			return
		}

		text, err := envsubst.Eval(n.Value, func(name string) (string, bool) {
			value, ok := vars[name]
			hasDefault := func(op string) bool { return strings.Contains(n.Value, "${"+name+op) }
			if ok || slices.ContainsFunc([]string{":=", ":-", "=", "-"}, hasDefault) {
				return value, ok
			}
			return "${" + name + "}", true
		})
		if err == nil { // otherwise the text stays, and the reader refuses it in a field that counts
			n.Style = 0 // Flux prints the object without needless quotes first
			setScalar(n, text)
		}
	})
}

// setScalar replaces a text. Without quotes, a variable may stand for a number or a list.
func setScalar(n *yaml.Node, text string) {
	if text == n.Value {
		return
	}
	if n.Style == 0 && strings.HasPrefix(n.Value, "${") && !strings.Contains(n.Value, "\n") {
		if docs, err := parse([]byte(text), ""); err == nil && len(docs) == 1 {
			setLine(docs[0].Node, n.Line)
			*n = *docs[0].Node
			return
		}
	}

	n.Value = text
	n.Tag = "!!str"
	n.Style = yaml.DoubleQuotedStyle
}

var addressField = regexp.MustCompile(`(?i:cidrs?)$|IPs?$|^(except|networks|nets|notNets|addresses|loadBalancerSourceRanges)$`)

// fillStandIns makes up values for the variables that are left, so that the rest of an object
// can be judged. It returns their names. A variable gets the same value in every object.
func fillStandIns(o *object) (missing []string) {
	fill := func(key string, n *yaml.Node) {
		if key == "description" || !strings.Contains(n.Value, "${") {
			return
		}

		before := len(missing)
		text := variable.ReplaceAllStringFunc(n.Value, func(use string) string {
			m := variable.FindStringSubmatch(use)
			if m[2] != "" {
				return strings.TrimPrefix(m[2], ":")[1:]
			}
			missing = append(missing, m[1])
			return "var-" + strings.Trim(strings.ToLower(strings.ReplaceAll(m[1], "_", "-")), "-")
		})

		switch sum := crc32.ChecksumIEEE([]byte(n.Value)); {
		case len(missing) == before:
		case addressField.MatchString(key): // from the block for benchmarks, RFC 2544
			text = fmt.Sprintf("198.18.%d.%d", sum>>8&0xff, sum&0xff)
			if !strings.Contains(key, "IP") && key != "addresses" {
				text += "/32"
			}
		case key == "replicas":
			text = "1"
			n.Style = 0
		case key == "port" || strings.HasSuffix(key, "Port"):
			text = fmt.Sprint(30000 + sum%2000)
			n.Style = 0
			if o.Group() == "cilium.io" && key == "port" {
				n.Style = yaml.DoubleQuotedStyle
			}
		}
		setScalar(n, text)
	}

	for _, path := range []string{"metadata.name", "metadata.namespace", "metadata.labels", "spec", "specs", "endpoints", "ports"} {
		yamltext.EachScalar(yamltext.Field(o.Node, strings.Split(path, ".")...), "", fill)
	}
	return slices.Compact(slices.Sorted(slices.Values(missing)))
}
