package inventory

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// MaxFileBytes is the size above which a value of a ConfigMap is taken for data, and not for settings.
const MaxFileBytes = 64 << 10

// maxVariableBytes bounds the growth of a text whose variables are replaced.
const maxVariableBytes = 1024

// notSettings are the extensions of files for browsers, people and databases.
var notSettings = []string{".js", ".mjs", ".css", ".htm", ".html", ".md", ".svg", ".sql", ".pem", ".crt"}

// Mention is an address with the place where it is written.
type Mention struct {
	ConfiguredAddress
	Place     string // for people, as in "env DB_HOST"
	ConfigMap string // if the pod takes it whole, so that it may not use each key
}

// ConfigMaps has the data of those in one namespace, by name.
type ConfigMaps map[string]map[string]string

// container is what one container gets.
type container struct {
	corev1.Container
	configMaps ConfigMaps
	variables  map[string]variable
	mentions   []Mention
}

type variable struct{ value, configMap string }

// FindMentions returns the addresses that the containers of a pod get.
func FindMentions(namespace string, pod *corev1.PodSpec, configMaps ConfigMaps) (mentions []Mention) {
	for _, spec := range slices.Concat(pod.InitContainers, pod.Containers) {
		c := container{Container: spec, configMaps: configMaps, variables: map[string]variable{}}
		c.setVariables(namespace)

		c.readVariables()
		c.readArguments()
		for _, mount := range c.VolumeMounts {
			if i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name }); i >= 0 {
				c.readVolume(pod.Volumes[i], mount.SubPath)
			}
		}
		mentions = append(mentions, c.mentions...)
	}
	return mentions
}

func (c *container) setVariables(namespace string) {
	for _, source := range c.EnvFrom {
		if ref := source.ConfigMapRef; ref != nil {
			for key, value := range c.configMaps[ref.Name] {
				c.variables[source.Prefix+key] = variable{value, ref.Name}
			}
		}
	}

	for _, v := range c.Env {
		value := unknown
		switch from := v.ValueFrom; {
		case from == nil:
			value = c.expand(v.Value)
		case from.ConfigMapKeyRef != nil:
			value = cmp.Or(c.configMaps[from.ConfigMapKeyRef.Name][from.ConfigMapKeyRef.Key], unknown)
		case from.FieldRef != nil && from.FieldRef.FieldPath == "metadata.namespace":
			value = namespace
		}
		c.variables[v.Name] = variable{value: value}
	}
}

var variableReference = regexp.MustCompile(`\$(\(\w+\)|\{\w+\}|\w+)`)

// expand replaces variables as the kubelet and shells do. Passwords stay out, whatever characters they have.
func (c *container) expand(text string) string {
	return variableReference.ReplaceAllStringFunc(text, func(ref string) string {
		name := strings.Trim(ref, "$(){}")
		if v, isSet := c.variables[name]; isSet && len(v.value) <= maxVariableBytes && !keyOf(name).isSecret() {
			return v.value
		}
		if ref == "$schema" { // a key of JSON
			return name
		}
		return unknown
	})
}

var hostSuffix = regexp.MustCompile(`(HOST(NAME)?|ADDR(ESS)?|SERVER)$`)

func (c *container) readVariables() {
	for _, name := range slices.Sorted(maps.Keys(c.variables)) {
		v := c.variables[name]
		withPort := v.value + ":" + c.variables[hostSuffix.ReplaceAllString(name, "PORT")].value
		if a, _ := parseHostPort(withPort); a.Port != 0 {
			v.value = withPort
		}
		c.read(name, v.value, Mention{Place: "env " + name, ConfigMap: v.configMap})
	}
}

var flagAlone = regexp.MustCompile(`^--?[\w.-]+$`)

func (c *container) readArguments() {
	previous := ""
	for _, argument := range slices.Concat(c.Command, c.Args) {
		key, value := flagAlone.FindString(previous), argument
		if flag, rest, _ := strings.Cut(argument, "="); flagAlone.MatchString(flag) {
			key, value = flag, rest
		}
		c.read(key, value, Mention{Place: "args of " + c.Name})
		previous = argument
	}
}

func (c *container) readVolume(volume corev1.Volume, subPath string) {
	if source := volume.ConfigMap; source != nil {
		c.readFiles(source.Name, source.Items, subPath)
	}
	if volume.Projected == nil {
		return
	}
	for _, part := range volume.Projected.Sources {
		if source := part.ConfigMap; source != nil {
			c.readFiles(source.Name, source.Items, subPath)
		}
	}
}

func (c *container) readFiles(configMap string, files []corev1.KeyToPath, subPath string) {
	data := c.configMaps[configMap]
	if len(files) == 0 {
		for _, key := range slices.Sorted(maps.Keys(data)) {
			files = append(files, corev1.KeyToPath{Key: key, Path: key})
		}
	}

	for _, file := range files {
		isMounted := subPath == "" || strings.HasPrefix(file.Path+"/", subPath+"/")
		if isMounted && !slices.Contains(notSettings, path.Ext(file.Path)) {
			c.read(file.Key, data[file.Key], Mention{Place: "ConfigMap " + configMap + " " + file.Key, ConfigMap: configMap})
		}
	}
}

func (c *container) read(key, text string, at Mention) {
	if len(text) > MaxFileBytes {
		return
	}
	for _, at.ConfiguredAddress = range addressesIn(key, c.expand(text)) {
		c.mentions = append(c.mentions, at)
	}
}
