package cmd

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

func inBank(p gen.EventPeer) gen.EventPeer {
	p.Pod = strings.Replace(p.Pod, "shop/", "bank/", 1)
	for i, label := range p.Labels {
		p.Labels[i] = strings.Replace(label, "=shop", "=bank", 1)
	}
	return p
}

// endsOfTwoTeams has workloads with equal names, and two that no label separates.
var endsOfTwoTeams = append(slices.Clone(recordedEnds),
	shopPod(7, "Deployment/web-canary", "app=web", "team=red"),
	inBank(shopPod(8, "StatefulSet/db", "app=db", "role=primary")),
	inBank(shopPod(9, "Deployment/web", "app=web", "team=red")),
	reservedPeer("169.254.77.7", "world-ipv4"),
)

// workloadOf returns NAMESPACE/NAME for a pod, and otherwise the address.
func workloadOf(p gen.EventPeer) string {
	if p.Pod == "" {
		return p.IP
	}
	return path.Join(path.Dir(p.Pod), path.Base(p.Workload))
}

// denialOf returns the event of the first end that denies a call.
func denialOf(c shopCall, verdict oracle.Verdict) []gen.Event {
	events := verdictsOf(c.from, c.to, c.port)
	if verdict.Egress.Verdict == types.Deny {
		events = events[:1]
	}

	last := &events[len(events)-1]
	last.Type, last.Verdict, last.Reason = gen.EventDrop, gen.VerdictDeny, "policy-default-deny"
	return events
}

// namedAsSelected returns the workloads of which an output says that its rules select them too.
func namedAsSelected(output string) (named []string) {
	output = regexp.MustCompile(`(?i)(deployment|statefulset)/`).ReplaceAllString(output, "")

	for _, found := range regexp.MustCompile(`also select (.*)`).FindAllStringSubmatch(output, -1) {
		named = append(named, strings.Split(found[1], ", ")...)
	}
	for _, found := range regexp.MustCompile(`also allow (\S+) -> (\S+)`).FindAllStringSubmatch(output, -1) {
		named = append(named, found[1:]...)
	}
	for _, found := range regexp.MustCompile(`warning: (\w+/).*no label separates it from (\S+),`).FindAllStringSubmatch(output, -1) {
		named = append(named, found[1]+found[2])
	}
	return named
}

// Lists have the name of a call, and Events its key. Both get their command from Row.AllowCommand.
func TestAPrintedCommandChangesOnlyTheShownCallsAndThePodsThatItNames(t *testing.T) {
	testmode.FewerChecks(t, 50)
	mended, leftDenied, widened := 0, 0, 0

	rapid.Check(t, func(rt *rapid.T) {
		files := map[string]string{}
		for i := range rapid.IntRange(1, 6).Draw(rt, "policies") {
			namespace := rapid.SampledFrom([]string{"shop", "shop", "bank"}).Draw(rt, "namespace")
			text := drawPolicyOfEitherKind(rt, fmt.Sprint("own-", i))
			files[fmt.Sprintf("p/own-%d.yaml", i)] = strings.Replace(text, "namespace: shop", "namespace: "+namespace, 1)
		}
		before := policiesOfFiles(rt, files)

		// Everybody has tried everything.
		var events [][]gen.Event
		var denied []shopCall
		for _, c := range callsAmong(endsOfTwoTeams) {
			if verdict := before.judge(c); verdict.Allowed() {
				events = append(events, verdictsOf(c.from, c.to, c.port))
			} else {
				events = append(events, denialOf(c, verdict))
				denied = append(denied, c)
			}
		}
		if len(denied) == 0 {
			rt.Skip("the policies allow everything")
		}

		client := workloadOf(rapid.SampledFrom(denied).Draw(rt, "client").from)
		denied = slices.DeleteFunc(denied, func(c shopCall) bool { return workloadOf(c.from) != client })
		shown := rapid.SliceOfN(rapid.SampledFrom(denied), 1, 3).Draw(rt, "shown")

		var row *history.Row
		var calls []string
		for _, c := range shown {
			rows := recordOf(denialOf(c, before.judge(c))).Rows()
			row = rows[len(rows)-1]
			calls = append(calls, rapid.SampledFrom([]string{row.CallName(), row.CallKey()}).Draw(rt, "form"))
		}
		command := row.AllowCommand(savedRecord(t, recordOf(events...)), calls...)

		top := repositoryOf(t, files)
		code, out, errOut := runWeir(t, append(strings.Fields(command)[1:], "--into", filepath.Join(top, "p"))...)
		require.Equal(rt, exitOK, code, errOut)
		files = filesIn(rt, top)
		after := policiesOfFiles(rt, files)
		report := fmt.Sprintf("%s\n%s%s%v", command, errOut, out, files)

		named := namedAsSelected(errOut + out)
		isOrIsNamed := func(end, shown gen.EventPeer) bool {
			return workloadOf(end) == workloadOf(shown) || slices.Contains(named, workloadOf(end))
		}

		for _, c := range shown {
			require.True(rt, after.allow(c) || strings.Contains(errOut, "deny rule"), "%s stays denied\n%s", c, report)
		}
		for _, c := range callsAmong(endsOfTwoTeams) {
			if before.allow(c) == after.allow(c) {
				if !after.allow(c) && workloadOf(c.from) == client {
					leftDenied++
				}
				continue
			}

			isShown := func(s shopCall) bool {
				return s.port == c.port && isOrIsNamed(c.from, s.from) && isOrIsNamed(c.to, s.to)
			}
			require.True(rt, after.allow(c) && slices.ContainsFunc(shown, isShown), "%s has changed\n%s", c, report)
			mended++
			if workloadOf(c.from) != client {
				widened++
			}
		}
	})

	require.Positive(t, min(mended, leftDenied, widened), "mended %d, left denied %d, for a named pod %d", mended, leftDenied, widened)
}
