package chartalone

import (
	"maps"
	"regexp"
	"strings"
	"sync"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"sigs.k8s.io/yaml"
)

// unsteady matches the functions that look at the machine, or give another result each time. An action with one fails, and gets a stand-in.
var unsteady = regexp.MustCompile(`^(env|expandenv|getHostByName|now|ago|uuidv4|shuffle|bcrypt|htpasswd|encryptAES|derivePassword|(rand|gen)[A-Z].*)$`)

// helmFunctions returns the functions of charts that need no other template.
var helmFunctions = sync.OnceValue(func() template.FuncMap {
	all := sprig.TxtFuncMap()
	maps.DeleteFunc(all, func(name string, _ any) bool { return unsteady.MatchString(name) })

	maps.Copy(all, template.FuncMap{
		"toYaml":        toYAML,
		"mustToYaml":    toYAML,
		"toYamlPretty":  toYAML,
		"fromYaml":      tableFromYAML,
		"fromJson":      tableFromYAML,
		"fromYamlArray": listFromYAML,
		"fromJsonArray": listFromYAML,
		"fail":          func(string) string { return "" }, // a forced branch may reach it with any values
		"lookup":        func(_, _, _, _ string) map[string]any { return map[string]any{} },
	})
	return all
})

func toYAML(v any) (string, error) {
	text, err := yaml.Marshal(v)
	return strings.TrimSuffix(string(text), "\n"), err
}

// tableFromYAML reports an error as Helm does, under a key that templates ask for.
func tableFromYAML(text string) map[string]any {
	table := map[string]any{}
	if err := yaml.Unmarshal([]byte(text), &table); err != nil {
		return map[string]any{"Error": err.Error()}
	}
	return table
}

func listFromYAML(text string) (list []any, err error) {
	err = yaml.Unmarshal([]byte(text), &list)
	return list, err
}
