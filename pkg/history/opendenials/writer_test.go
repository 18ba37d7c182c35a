package opendenials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

const secret history.Secret = "of this node"

// server keeps the Events, except those of the namespace that it refuses.
type server struct {
	events   []corev1.Event
	refused  string
	requests int
}

func (s *server) newWriter() *EventWriter {
	create := func(_ context.Context, e corev1.Event) error {
		s.requests++
		if e.Namespace == s.refused {
			return errors.New("forbidden")
		}
		s.events = append(s.events, e)
		return nil
	}
	return &EventWriter{Create: create, Secret: secret, Log: slog.New(slog.DiscardHandler)}
}

func endOf(namespace, owner string) *history.End {
	return &history.End{Workload: owner, Labels: []string{"k8s:io.kubernetes.pod.namespace=" + namespace}}
}

// denial returns one at the database of the namespace bank, just now.
func denial(namespace, owner string, port int) Denial {
	row := &history.Row{Last: time.Now(), Example: history.Example{ToPod: "bank/ledger-0", Service: "bank/ledger", Rule: "bank/door"}}
	row.From, row.To = endOf(namespace, owner), endOf("bank", "StatefulSet/ledger")
	row.Protocol, row.Port = types.ProtoTCP, uint16(port)
	return Denial{Row: row, ClientPod: &workload.Pod{Namespace: namespace, Name: path.Base(owner), UID: "a"}}
}

// reportFor reports every ten seconds, and returns the number of Events by pod.
func (s *server) reportFor(t *testing.T, span time.Duration, open func(round int) []Denial) map[string]int {
	synctest.Test(t, func(t *testing.T) {
		w := s.newWriter()
		for round := range int(span / (10 * time.Second)) {
			w.Report(t.Context(), open(round))
			time.Sleep(10 * time.Second)
		}
	})

	counts := map[string]int{}
	for _, e := range s.events {
		counts[e.InvolvedObject.Name]++
	}
	return counts
}

func TestAScanGetsThreeEventsInHalfAnHourAndACrashLoopOne(t *testing.T) {
	counts := new(server).reportFor(t, time.Hour, func(round int) []Denial {
		return []Denial{denial("shop", "Deployment/scanner", round+1), denial("shop", "Deployment/crashing", 80)}
	})
	assert.Equal(t, map[string]int{"scanner": 6, "crashing": 2}, counts)
}

func TestAPodThatReplacesAnotherGetsAnEventButLeavesOneForANewConnection(t *testing.T) {
	counts := new(server).reportFor(t, 10*time.Minute, func(round int) []Denial {
		d := denial("shop", "Deployment/web", 80+round/48)
		d.ClientPod.Name = fmt.Sprint("web-", round/6)
		d.ClientPod.UID = d.ClientPod.Name
		return []Denial{d}
	})
	assert.Equal(t, map[string]int{"web-0": 1, "web-1": 1, "web-8": 1}, counts)
}

func TestAFloodOfJobsIsBoundedAndHidesNoDeployment(t *testing.T) {
	counts := new(server).reportFor(t, window, func(round int) []Denial {
		if round == 100 {
			return []Denial{denial("ci", "Deployment/runner", 80), denial("shop", "Job/migrate", 80)}
		}
		return []Denial{denial("ci", fmt.Sprint("Job/build-", round), 80)}
	})
	assert.Len(t, counts, perRuns+2)
	assert.Subset(t, counts, map[string]int{"runner": 1, "migrate": 1})
}

func TestARefusedEventIsRepeatedSlowlyAndDelaysNoOther(t *testing.T) {
	s := &server{refused: "ending"}
	counts := s.reportFor(t, 5*time.Minute, func(int) []Denial {
		return []Denial{denial("ending", "Deployment/old", 80), denial("shop", "Deployment/web", 80)}
	})
	assert.Equal(t, map[string]int{"web": 1}, counts)
	assert.Equal(t, 5+1, s.requests)
}

func TestAMessageNamesNothingOfAnotherNamespaceAndNoPath(t *testing.T) {
	d := denial("shop", "Deployment/web", 80)
	d.Request = history.Request{Protocol: "HTTP", Method: "POST", Path: "/hooks/secret"}

	assert.Equal(t, "Network policy denies calls to another namespace on 80/TCP (POST). "+
		"To allow them, an administrator adds rules to the directory of the policies: "+
		"weir policy suggest --live --denied --for shop/deployment/web --to "+secret.Seal(d.CallKey())+" --into policies", message(noticesOf(d), secret))
	assert.Regexp(t, `^call-[0-9a-f]{12}$`, secret.Seal(d.CallKey()))
	assert.NotEqual(t, message(noticesOf(d), secret), message(noticesOf(d), "of another cluster"), "a key confirms no guess")
	assert.Contains(t, message(noticesOf(denial("bank", "Deployment/web", 80)), secret), "calls to bank/ledger on 80/TCP")
}

func TestTheCommandOfAnEventHasOnlyTheCallsThatItTells(t *testing.T) {
	var open []Denial
	for port := 81; port <= 87; port++ {
		open = append(open, denial("bank", "Deployment/web", port))
	}

	s := new(server)
	s.reportFor(t, time.Minute, func(int) []Denial { return open })

	require.Len(t, s.events, 2, "the calls that do not fit wait for the next Event")
	ports := regexp.MustCompile(`\d+/TCP`)
	var all []string
	for _, e := range s.events {
		told, command, _ := strings.Cut(e.Message, "weir policy")
		assert.Equal(t, ports.FindAllString(told, -1), ports.FindAllString(command, -1), e.Message)
		all = append(all, ports.FindAllString(command, -1)...)
	}
	assert.Len(t, all, len(open))
}

func TestTheNameOfAnOwnerStaysOneWordOfTheCommand(t *testing.T) {
	assert.Contains(t, message(noticesOf(denial("shop", "Thing/it's; $HOME", 80)), secret), `--for 'shop/thing/it'\''s; $HOME'`)
}

// atServer returns a denial by the ingress of the ledger.
func atServer(from *history.End, port int) Denial {
	d := denial("", "", port)
	d.From, d.Ingress = from, true
	d.ClientPod, d.ServerPod = nil, &workload.Pod{Namespace: "bank", Name: "ledger-0", UID: "b"}
	return d
}

func TestAServerHearsOfNodesAndOtherNamespacesButNotOfTheirWorkloads(t *testing.T) {
	const advice = ". To allow them, an administrator adds rules to the directory of the policies: weir policy suggest --live --denied --for bank/statefulset/ledger"
	request := atServer(endOf("shop", "Deployment/web"), 80)
	request.Request = history.Request{Protocol: "HTTP", Method: "POST", Name: "secret.shop", Path: "/secret"}
	atClient := atServer(endOf("shop", "Deployment/web"), 80)
	atClient.Ingress = false
	visitor := &history.End{Labels: []string{"reserved:world-ipv4"}, Prefix: netip.MustParsePrefix("192.0.2.1/32")}

	for name, c := range map[string]struct {
		denial Denial
		want   []string
	}{
		"another namespace": {request, []string{"Network policy denies calls from the namespace shop on 80/TCP (POST)" +
			advice + " --from " + secret.Seal(request.CallerKey()) + " --to " + secret.Seal(request.CallKey()) + " --into policies"}},
		"a node": {atServer(&history.End{Labels: []string{"reserved:remote-node"}}, 80), []string{"Network policy denies calls from a node on 80/TCP" +
			advice + " --from remote-node --to bank/statefulset/ledger:80/TCP --into policies"}},
		"its own namespace":       {atServer(endOf("bank", "Deployment/web"), 80), nil},
		"the internet":            {atServer(visitor, 80), nil},
		"the client's own egress": {atClient, nil},
	} {
		s := new(server)
		s.newWriter().Report(t.Context(), []Denial{c.denial})

		var messages []string
		for _, e := range s.events {
			messages = append(messages, e.Message)
		}
		assert.Equal(t, c.want, messages, name)
	}
}

func TestCallersUseUpOnlyTheEventsOfTheServersRole(t *testing.T) {
	s := new(server)
	s.reportFor(t, window, func(round int) []Denial {
		open := []Denial{atServer(endOf("shop", fmt.Sprint("Deployment/web", round)), 80)}
		if round == 100 {
			open = append(open, denial("bank", "StatefulSet/ledger", 80))
		}
		return open
	})
	require.Len(t, s.events, perWorkload+1)
	assert.Contains(t, s.events[perWorkload].Message, "calls to bank/ledger")
}

func TestTaskPodsThatFailInARowCauseOneEventOnTheirServer(t *testing.T) {
	counts := new(server).reportFor(t, window, func(round int) []Denial {
		d := atServer(endOf("airflow", ""), 80)
		d.Example.FromPod = fmt.Sprint("airflow/task-", round)
		return []Denial{d}
	})
	assert.Equal(t, map[string]int{"ledger-0": 1}, counts)
}
