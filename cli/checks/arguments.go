package checks

import (
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// arguments are the words of a command line.
type arguments []string

// argumentsOf joins all containers, and splits the scripts that they give to a shell.
func argumentsOf(pod corev1.PodSpec) (all arguments) {
	for _, c := range pod.Containers {
		all = append(all, strings.Fields(strings.Join(slices.Concat(c.Command, c.Args), " "))...)
	}
	return all
}

// value returns the value of a flag's first use: "true" if it has none, and empty if it is missing.
// The dashes are optional, as in the flags that k3s passes on.
func (a arguments) value(flag string) string {
	for i, word := range a {
		switch name, value, joined := strings.Cut(strings.TrimLeft(word, "-"), "="); {
		case name != flag:
		case joined:
			return strings.Trim(value, `"'`)
		case i+1 < len(a) && !strings.HasPrefix(a[i+1], "-"):
			return a[i+1]
		default:
			return "true"
		}
	}
	return ""
}

// isOn reports whether a switch is given, and not as false. The word after it may be unrelated.
func (a arguments) isOn(flag string) bool { return a.value(flag) != "" && !a.isOff(flag) }

func (a arguments) isOff(flag string) bool {
	on, err := strconv.ParseBool(a.value(flag))
	return err == nil && !on
}

// envIs sees only the values that are written in the pod.
func envIs(pod corev1.PodSpec, name, value string) bool {
	return slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == name && strings.EqualFold(e.Value, value) })
	})
}

func hasContainer(pod corev1.PodSpec, names ...string) bool {
	return slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool { return slices.Contains(names, c.Name) })
}
