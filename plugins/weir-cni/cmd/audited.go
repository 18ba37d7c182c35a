package cmd

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/chained"
)

// sparingAudited runs a call, and turns its failure into success unless it concerns an enforced pod or Weir's own network.
// It lies around skel, which refuses some calls itself, such as those of an unknown cniVersion.
func (p *plugin) sparingAudited(call func() *types.Error) *types.Error {
	verb := os.Getenv("CNI_COMMAND")
	if verb == "" || verb == "VERSION" { // these have no input
		return call()
	}

	input, err := peekStdin()
	if err != nil {
		return types.NewError(types.ErrIOFailure, "read the network configuration: "+err.Error(), "try again")
	}
	answer, spared := sparedAnswer(verb, os.Getenv("CNI_ARGS"), input)
	if !spared {
		return call()
	}

	stdout := p.stdout
	p.stdout = io.Discard
	defer func() {
		if crash := recover(); crash != nil {
			_, _ = fmt.Fprintln(p.stderr, "weir-cni: going on without Weir after a panic:", crash)
		}
		_, _ = stdout.Write(answer) // it fails only if the runtime has gone
	}()

	if err := call(); err != nil {
		_, _ = fmt.Fprintln(p.stderr, "weir-cni: going on without Weir:", err)
	}
	return nil
}

// peekStdin reads the input, and leaves it in os.Stdin for skel.
func peekStdin() ([]byte, error) {
	input, err := io.ReadAll(os.Stdin)
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}

	os.Stdin = r
	go func() {
		_, _ = w.Write(input) // skel reports an input that is cut short
		_ = w.Close()
	}()
	return input, nil
}

// sparedAnswer returns the output of a call that must succeed. It reads as little of the call as it can.
func sparedAnswer(verb, args string, input []byte) (answer []byte, spared bool) {
	var conf struct{ Chained, PrevResult *json.RawMessage }
	if json.Unmarshal(input, &conf) != nil || conf.Chained == nil {
		return nil, false
	}

	var settings chainedConf
	audited := json.Unmarshal(*conf.Chained, &settings) == nil && settings.surelyAudits(args)
	switch verb {
	case "ADD":
		if conf.PrevResult == nil { // no plugin has connected the pod
			return nil, false
		}
		return *conf.PrevResult, audited
	case "CHECK":
		return nil, audited
	}
	return nil, true // after a failed DEL, the runtime would not call the other plugin, which holds the pod's address
}

// surelyAudits reports whether the pod of a call is certainly not enforced. It also reads CNI_ARGS that parseArgs refuses.
// If those name no namespace, it may be an enforced one.
func (c *chainedConf) surelyAudits(args string) bool {
	_, malformed := parseArgs(args)
	known := malformed == nil || len(c.EnforceNamespaces) == 0
	for pair := range strings.SplitSeq(args, ";") {
		if namespace, ok := strings.CutPrefix(pair, "K8S_POD_NAMESPACE="); ok {
			if slices.Contains(c.EnforceNamespaces, namespace) {
				return false
			}
			known = true
		}
	}
	return known && c.Mode == chained.Audit
}

// removeOrphanedCopy removes the merged copy of an agent that was killed, because it would hide all changes of the original.
// The file itself must still allow that: a runtime may call with an older configuration.
func (r *run) removeOrphanedCopy() {
	path := r.conf.Chained.RemoveWithoutAgent
	if path == "" || client.AgentAlive(r.conf.RunDir) {
		return
	}

	var list struct {
		Plugins []struct{ Chained chainedConf }
	}
	text, _ := os.ReadFile(path)    // another call may have removed it
	_ = json.Unmarshal(text, &list) // another plugin may give the key another meaning
	for _, entry := range list.Plugins {
		if entry.Chained.RemoveWithoutAgent == path {
			r.log.Warn("removing the merged copy, because no agent runs", "path", path, "error", os.Remove(path))
		}
	}
}
