package compat

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	// The help lists commands under one heading or several; weir-agent lists them in its description.
	helpSection  = regexp.MustCompile(`(?m)^(\S.*):\n((?:  .*\n)+)`)
	commandEntry = regexp.MustCompile(`(?m)^  (\w\S*)`)
	agentCommand = regexp.MustCompile(`(?m)^weir-agent (\w+) +\w`)
	// The groups are the short name, the name, the type, and the description with its wrapped lines.
	flagEntry   = regexp.MustCompile(`(?m)^  (?:(-\w), |    )--([\w-]+)( \S+)?(.*(?:\n {10,}.*)*)`)
	flagDefault = regexp.MustCompile(`\(default [^()]*\)$`)
)

// help returns the help of a command. Older releases call a flag's value FOLDER where newer ones say DIR; no user types either.
func (v version) help(t *testing.T, command ...string) string {
	return strings.ReplaceAll(shell(t, v.bin, `./"$0" "$@" --help`, command...), "FOLDER", "DIR")
}

// listedCommands returns the matches of commandEntry in the sections below the usage.
func listedCommands(help string) (entries [][]string) {
	_, usage, _ := strings.Cut("\n"+help, "\nUsage:\n")
	if forms, _, _ := strings.Cut(usage, "\n\n"); !strings.HasSuffix(forms, " [command]") {
		return nil // what looks like a list belongs to the details
	}

	for _, section := range helpSection.FindAllStringSubmatch(usage, -1) {
		if section[1] != "Examples" && section[1] != "Aliases" {
			entries = append(entries, commandEntry.FindAllStringSubmatch(section[2], -1)...)
		}
	}
	return entries
}

func commandsAndFlags(t *testing.T, v version) surface {
	s := newSurface()
	var visit func(command ...string)
	visit = func(command ...string) {
		name, help := strings.Join(command, " "), v.help(t, command...)
		s.offer("%s", name)
		for _, flag := range flagEntry.FindAllStringSubmatch(help, -1) {
			s.offer("%s --%s%s", name, flag[2], flag[3])
			if flag[1] != "" {
				s.offer("%s %s is --%s", name, flag[1], flag[2])
			}
			s.offer("%s --%s %s", name, flag[2], cmp.Or(flagDefault.FindString(strings.Join(strings.Fields(flag[4]), " ")), "(no default)"))
		}
		children := listedCommands(help)
		if name == "weir-agent" {
			_, list, _ := strings.Cut(help, "\n\n")
			children = agentCommand.FindAllStringSubmatch(list, -1)
		}
		for _, child := range children {
			visit(append(slices.Clone(command), child[1])...)
		}
	}
	for _, program := range []string{"weir", "weir-agent", "weir-proxy", "weir-operator", "weir-relay", "weir-speaker"} {
		visit(program)
	}
	return s
}

// settings tries each flag of the agent as a key of its file and as a variable. A wrong --mtu makes
// the agent end after it has read them.
func settings(t *testing.T, v version) surface {
	s, file := newSurface(), filepath.Join(t.TempDir(), "weir.yaml")
	known := func(text string, environment ...string) bool {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		cmd := exec.CommandContext(t.Context(), filepath.Join(v.bin, "weir-agent"), "preflight", "--mtu=1", "--config", file)
		cmd.Env = append([]string{"PATH="}, environment...)
		out, err := cmd.CombinedOutput()
		require.Equal(t, 2, cmd.ProcessState.ExitCode(), "%v: %s", err, out)
		return !strings.Contains(string(out), "the most similar one is")
	}
	// An agent that refuses a wrong name does read that source.
	readsFile, readsEnvironment := !known("no-such-setting: x"), !known("{}", "WEIR_NO_SUCH_SETTING=x")
	for _, flag := range flagEntry.FindAllStringSubmatch(v.help(t, "weir-agent"), -1) {
		if readsFile && known(flag[2]+": x") {
			s.offer("key %s", flag[2])
		}
		if variable := "WEIR_" + strings.ToUpper(strings.ReplaceAll(flag[2], "-", "_")); readsEnvironment && known("{}", variable+"=x") {
			s.offer("variable %s", variable)
		}
	}
	return s
}

// recorder runs the script $2 with the programs of $0 and a copy of the examples $1.
// Its function "record" keeps the line, the exit code and the output of a command.
const recorder = `PATH=$0:$PATH; cp -r "$1" examples; mkdir results
record() {
	local code=0 name=results/$((++count))
	"$@" >$name.out 2>$name.err || code=$?
	echo -n "$*" >$name.command
	echo -n $code >$name.code
}
. "$2"`

// results runs a script of testdata, and returns the exit codes and JSON fields of its commands.
func results(t *testing.T, v version, script string, sandbox ...string) surface {
	s, dir := newSurface(), t.TempDir()
	path, err := filepath.Abs(filepath.Join("testdata", script))
	require.NoError(t, err)
	shell(t, dir, `"$0" "$@"`, append(sandbox, "bash", "-ec", recorder, v.bin, v.examples, path)...)
	for _, file := range glob(t, dir, "results/*.command") {
		command, base := readFile(t, file), strings.TrimSuffix(file, "command")
		s.offer("%s exits with %s", command, readFile(t, base+"code"))
		for values := json.NewDecoder(strings.NewReader(readFile(t, base+"out"))); ; {
			var value any
			if values.Decode(&value) != nil {
				break
			}
			s.offerShape(command+": $", value)
		}
	}
	return s
}

func offlineResults(t *testing.T, v version) surface { return results(t, v, "offline.sh") }

// The namespaces end with the script, and with them all its processes, links and pins.
func agentResults(t *testing.T, v version) surface {
	return results(t, v, "agent.sh", "unshare", "--net", "--pid", "--mount-proc", "--kill-child",
		"sh", "-ec", `mount -t tmpfs -o mode=755 tmpfs /run; mount -t bpf bpf /sys/fs/bpf; exec "$0" "$@"`)
}
