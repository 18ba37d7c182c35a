package laptop

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/testmode"
)

var updateAnswers = flag.Bool("update", false, "write testdata/answers.txt anew")

// idleWorkloads have not run, and one of them is configured to call the database.
const idleWorkloads = `---
{apiVersion: v1, kind: Service, metadata: {name: ledger, namespace: vault}, spec: {selector: {app: db}, ports: [{port: 80}]}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: report, namespace: shop}, spec: {schedule: "0 3 * * *",
  jobTemplate: {spec: {template: {metadata: {labels: {app: report}}, spec: {restartPolicy: Never, containers: [{name: c, image: c}]}}}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: mailer, namespace: shop}, spec: {replicas: 0, selector: {matchLabels: {app: mailer}},
  template: {metadata: {labels: {app: mailer}}, spec: {containers: [{name: c, image: c, env: [{name: DB_URL, value: "http://ledger.vault"}]}]}}}}
`

// varying are the parts of an answer that differ between runs, each with a fixed example.
var varying = [][2]string{
	{`\d{4}-\d\d-\d\d(\s+)\d\d:\d\d`, "2026-03-01${1}12:00"},
	{`12:00:\d\d`, "12:00:00"},
	{`\d+(\s+)(seconds?|minutes)\b`, "9${1}seconds"},
	{`\b\d+ (s|min)\b`, "2 s"},
	{`\d(\s+of\s+)\d(\s+day)s?`, "1${1}1${2}"},
	{`v1\.\d+\.\S+`, "v1.34.3"},
	{`(?m)^gap: node \S+ did not record for .*\n`, ""}, // the scene has restarted its agents
	{`,\s+as\s+are\s+short\s+gaps\s+\([^)]*\)`, ""},
}

// wholeAnswers plays testdata/answers.txt on a terminal of 100 columns. It must be the first to use its scene.
func (s *enforced) wholeAnswers(t *testing.T) {
	s.run(t, 0, "mkdir -p answers/draft; cp -r policies answers; cat >answers/idle.yaml <<'END'\n"+idleWorkloads+"END\nkubectl apply -f answers/idle.yaml")
	s.run(t, 0, "sed 's/app: backup/app: archive/' policies/first.yaml >answers/draft/first.yaml")

	// A pod's age has whole seconds, so the scene's first pods may or may not seem older than the record. These do not.
	time.Sleep(time.Second)
	s.scheduleWith(t, "n2", "vault", "db-2", onlyPodOf("db"))
	s.scheduleWith(t, "n2", "kube-system", "dns-2", onlyPodOf("dns"))

	backup := s.deploy(t, 0, "vault", "backup")
	wishlist := s.deploy(t, 0, "shop", "wishlist")
	require.True(t, s.reaches(backup, s.db.Addresses[0]))
	require.False(t, s.reaches(wishlist, s.db.Addresses[0]))
	s.requireOpen(t, 1)

	const path = "testdata/answers.txt"
	recorded, err := os.ReadFile(path)
	require.NoError(t, err)
	answers := strings.Split(string(recorded), "\n$ ")
	for i, want := range answers[1:] {
		command, _, _ := strings.Cut(want, "\n")
		answers[i+1] = s.awaitAnswer(t, command, want)
	}
	if *updateAnswers {
		require.NoError(t, os.WriteFile(path, []byte(strings.Join(answers, "\n$ ")), 0o644))
	}

	s.run(t, 0, "kubectl delete -f answers/idle.yaml; kubectl -n vault delete --force pod db-2; kubectl -n kube-system delete --force pod dns-2")
	s.remove(t, 0, backup)
	s.dismiss(t, "shop", "app: wishlist")
}

// awaitAnswer repeats a command until it gives the wanted answer, because the agents learn of a change at their own pace.
// It returns the last answer.
func (s *enforced) awaitAnswer(t *testing.T, command, want string) string {
	// A longer time can move a word to the next line, so the spaces do not count.
	words := func(entry string) string {
		return strings.Join(strings.Fields(strings.ReplaceAll(entry, "\n  >", "\n")), " ")
	}

	answer := s.answerOnScreen(t, command)
	for end := time.Now().Add(30 * time.Second); !*updateAnswers && words(answer) != words(want); answer = s.answerOnScreen(t, command) {
		if time.Now().After(end) {
			assert.Equal(t, want, answer, "if the new answer is right, run this test with -update")
			break
		}
		time.Sleep(time.Second)
	}
	return answer
}

// answerOnScreen returns the entry of a command in the transcript.
func (s *enforced) answerOnScreen(t *testing.T, command string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	cmd := s.command(ctx, "cd answers; rm -rf suggested; NO_COLOR=1 TZ=UTC "+command)
	screen := testmode.Screen(t, 100, func(terminal *os.File) {
		cmd.Stdout, cmd.Stderr = terminal, terminal
		_ = cmd.Run() // the exit code is part of the answer
	})
	for line := range strings.Lines(screen) {
		assert.LessOrEqual(t, len(strings.TrimSuffix(line, "\n")), 100, "%s prints a long line: %s", command, line)
	}
	assert.Empty(t, testmode.HardToRead(screen), command)
	for _, part := range varying {
		screen = regexp.MustCompile(part[0]).ReplaceAllString(screen, part[1])
	}

	entry := command + "\n"
	for line := range strings.Lines(screen) {
		entry += strings.TrimRight("  > "+line, " \n") + "\n"
	}
	return entry + fmt.Sprintln("exit", cmd.ProcessState.ExitCode())
}
