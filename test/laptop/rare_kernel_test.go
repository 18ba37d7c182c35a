package laptop

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	suggestFiles = "weir policy suggest --live --shared --output-dir policies"
	applyFiles   = "kubectl apply -R -f policies"
)

func TestPoliciesServeWhatTheRecordLacks(t *testing.T) {
	s := newEnforced(t, testutils.Kernel(t, apiserver.Needs()...))
	s.run(t, 0, "kubectl delete -f policies; rm policies/first.yaml; kubectl -n kube-system label pod dns k8s-app=kube-dns")

	t.Run("the next preview works at once, and a deleted one breaks nothing", s.previewsShareRules)
	t.Run("a worker that has never run gets the rules of its configuration", s.configuredCallsGetRules)
	t.Run("a release fails the check until its call is allowed or dismissed", s.releaseIsJudged)
}

func (s *enforced) preview(t *testing.T, namespace string) *lab.AttachedPod {
	s.create(t, "namespaces", "{metadata: {name: "+namespace+", labels: {purpose: preview}}}")
	return s.deploy(t, 0, namespace, "api")
}

// applyAndWait returns when both agents enforce the files.
func (s *enforced) applyAndWait(t *testing.T) {
	count := strings.Count(s.run(t, 0, applyFiles+" >/dev/null; kubectl get -A -o name netpol,cnp,ccnp"), "\n")
	s.InForce(count)
}

func (s *enforced) previewsShareRules(t *testing.T) {
	first := s.preview(t, "pr-101")
	s.InForce(0)
	require.True(t, s.reaches(first, s.db.Addresses[0]))

	s.run(t, 0, suggestFiles, "--group-namespaces purpose=preview", "wrote policies/pr-101/api.yaml")
	s.run(t, 0, suggestFiles+" --group-namespaces purpose=preview", "deleted policies/pr-101/api.yaml", "stays open: the rights of")
	s.run(t, 0, `kubectl -n pr-101 delete --force pod api; kubectl delete --wait=false namespace pr-101
		weir check enforcement --live -f policies`)
	s.applyAndWait(t)

	next := s.preview(t, "pr-102")
	require.True(t, s.reaches(next, s.db.Addresses[0]))
	require.False(t, s.reaches(s.deploy(t, 0, "blog", "api"), s.db.Addresses[0]))
	require.False(t, s.reaches(next, payments))

	// The rules of a denial and of learning go to the group too.
	s.run(t, 0, "weir policy suggest --live --denied --for pr-102/api --into policies", "1 rule to policies/all-purpose-preview/api.yaml")
	job := s.deploy(t, 0, "pr-102", "seeder")
	learning := s.startLearning(t, "pr-102/seeder")
	require.True(t, s.reaches(job, s.db.Addresses[0]))
	s.await(t, learnLog, `(?s)all-purpose-preview/seeder.yaml.*review and apply`)
	s.run(t, 0, applyFiles)
	require.NoError(t, learning.Wait())
	s.awaitEndOfOpening(t)

	require.True(t, s.reaches(s.preview(t, "pr-103"), payments))
	require.True(t, s.reaches(s.deploy(t, 0, "pr-103", "seeder"), s.db.Addresses[0]))
	assert.NotContains(t, s.run(t, 0, suggestFiles+" >/dev/null 2>&1; find policies -type f"), "pr-10")
}

const idleWorker = `---
{apiVersion: v1, kind: Service, metadata: {name: db, namespace: vault}, spec: {selector: {app: db}, ports: [{port: 5432, targetPort: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: queue, namespace: shop}, spec: {selector: {app: queue}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: worker, namespace: shop}, data: {PAY_URL: "http://pay.example.test/hunter2"}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: worker, namespace: shop}, spec: {replicas: 0, selector: {matchLabels: {app: worker}},
  template: {metadata: {labels: {app: worker}}, spec: {containers: [{name: c, image: c, envFrom: [{configMapRef: {name: worker}}],
    env: [{name: QUEUE_HOST, value: queue}, {name: DB_URL, value: "postgres://a:hunter/1@db.vault/a"}]}]}}}}`

func (s *enforced) configuredCallsGetRules(t *testing.T) {
	queue := s.deploy(t, 1, "shop", "queue")
	s.server.Apply(idleWorker)

	warned := []string{`have not run .*shop/worker`, `-> shop/queue 80 \(env QUEUE_HOST\), .* -> vault/db 5432`, `possible .* pay.example.test 80`}
	all := s.run(t, 0, suggestFiles+" --default-deny -n shop", warned...)
	all += s.run(t, 1, "weir check enforcement --live -f policies -o wide", warned...)

	const configured = "weir policy suggest --live --configured --for shop/deploy/worker --into policies"
	all += s.run(t, 0, configured, "unless you give --to vault/db", "unless you give --to pay.example.test")
	s.run(t, 1, "grep -r 'app: worker' policies/vault || grep -r pay.example policies/shop")
	s.run(t, 2, configured+" --to vault/other", "does not name")
	all += s.run(t, 0, configured+" --to vault/db,pay.example.test")
	all += s.run(t, 0, "cat policies/*/*", "configured in env DB_URL")
	assert.NotContains(t, all, "hunter")
	assert.NotContains(t, s.run(t, 0, "weir check enforcement --live -f policies -o wide"), "configured")
	s.run(t, 0, configured, "nothing to add")

	s.applyAndWait(t)
	worker := s.deploy(t, 0, "shop", "worker")
	assert.True(t, s.reaches(worker, queue.Addresses[0]))
	assert.True(t, s.reaches(worker, s.db.Addresses[0]))
	assert.True(t, s.reaches(worker, s.lookUp(t, worker, "pay.example.test")))
	assert.False(t, s.reaches(worker, s.resolver.Addresses[0]))
}

const releaseOfMailer = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: mailer, namespace: shop}, spec: {selector: {matchLabels: {app: mailer}},
  template: {metadata: {labels: {app: mailer}}, spec: {containers: [{name: c, image: c,
    env: [{name: QUEUE_HOST, value: queue}, {name: DB_URL, value: "postgres://db.vault/a"}]}]}}}}`

func (s *enforced) releaseIsJudged(t *testing.T) {
	const check = "weir check enforcement --live -f release.yaml -f policies"
	const mend = "weir policy suggest --live --configured --for shop/deployment/mailer -f release.yaml --into policies"
	s.run(t, 0, "cat >release.yaml <<'END'\n"+releaseOfMailer+"\nEND")

	s.run(t, 1, check, "would be denied: shop/mailer -> shop/queue 80", "--for shop/deployment/mailer --to shop/queue,vault/db -f release.yaml --into policies")
	s.run(t, 0, mend, "unless you give --to vault/db")
	s.run(t, 1, check, "would be denied: shop/mailer -> vault/db 5432")
	s.run(t, 0, mend+" --dismiss --to vault/db", "the rules dismiss 1 configured call")
	s.run(t, 0, check)
}
