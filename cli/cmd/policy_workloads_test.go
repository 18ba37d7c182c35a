package cmd

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// onlyWebReachesDB lets the pods with app=web reach those with app=db, in the namespace default.
const onlyWebReachesDB = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db}, " +
	"spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}\n"

// workloadWithApp returns a workload whose pods have the label app.
func workloadWithApp(kind, namespace, name, app string) string {
	version := "apps/v1"
	spec := fmt.Sprintf("{template: {metadata: {labels: {app: %s}}}}", app)
	switch kind {
	case "Job":
		version = "batch/v1"
	case "CronJob":
		version = "batch/v1"
		spec = "{jobTemplate: {spec: " + spec + "}}"
	}
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: %s, name: %s}, spec: %s}\n", version, kind, namespace, name, spec)
}

// podOfDeployment returns a Pod as the API server has it, without its ReplicaSet.
func podOfDeployment(deployment, suffix, app string) string {
	const format = "---\n{apiVersion: v1, kind: Pod, metadata: {name: %[1]s-5d8f-%[2]s, labels: {app: %[3]s, pod-template-hash: 5d8f}, " +
		"ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: %[1]s-5d8f, uid: u, controller: true}]}}\n"
	return fmt.Sprintf(format, deployment, suffix, app)
}

func TestExplainTakesWorkloadsAsKubectlNamesThem(t *testing.T) {
	inRepository(t, "all.yaml", onlyWebReachesDB+
		workloadWithApp("StatefulSet", "default", "db", "db")+
		workloadWithApp("Deployment", "default", "web", "web")+
		workloadWithApp("Job", "default", "web", "migration")+
		workloadWithApp("CronJob", "default", "report", "report")+
		workloadWithApp("DaemonSet", "ops", "logs", "logs"))

	for _, c := range []struct {
		name, pod string
		code      int
	}{
		{"deploy/web", "default/web-deployment", exitOK},
		{"deployment/web", "default/web-deployment", exitOK},
		{"deployments/web", "default/web-deployment", exitOK},
		{"deployment.apps/web", "default/web-deployment", exitOK},
		{"default/deploy/web", "default/web-deployment", exitOK},
		{"job/web", "default/web-job", exitNo},
		{"cronjob/report", "default/report", exitNo},
		{"ds/logs", "ops/logs", exitNo},
		{"ops/DaemonSet/logs", "ops/logs", exitNo},
	} {
		byPod := policySays(t, "explain "+c.pod+" default/db-0 5432", c.code)
		require.Equal(t, byPod, policySays(t, "explain "+c.name+" sts/db 5432", c.code), c.name)
		require.Equal(t, byPod, policySays(t, "explain "+c.name+" default/statefulset/db:5432", c.code), c.name)
	}

	policySays(t, "explain sts/web sts/db 80", exitFailed, `there is no workload "sts/web"`, "default/deployment/web")
	policySays(t, "explain ops/deploy/web sts/db 80", exitFailed, `there is no workload "ops/deploy/web"`)
}

func TestAWorkloadOfSeveralNamespacesNeedsItsNamespace(t *testing.T) {
	inRepository(t, "all.yaml", onlyWebReachesDB+
		workloadWithApp("Deployment", "default", "db", "db")+
		workloadWithApp("Deployment", "default", "web", "web")+
		workloadWithApp("Deployment", "test", "web", "web"))

	policySays(t, "explain deploy/web db 80", exitFailed, "default/deployment/web, test/deployment/web", "NAMESPACE/KIND/NAME")
	policySays(t, "explain default/deploy/web db 80", exitOK)
	policySays(t, "explain test/deploy/web db 80", exitNo)
}

func TestAPodInANamespaceThatIsCalledLikeAKindKeepsItsName(t *testing.T) {
	inRepository(t, "all.yaml", onlyWebReachesDB+
		workloadWithApp("Deployment", "default", "db", "db")+
		workloadWithApp("Deployment", "default", "web", "web")+
		workloadWithApp("Deployment", "deploy", "web", "web"))

	policySays(t, "explain deploy/web db 80", exitNo)
	policySays(t, "explain default/deploy/web db 80", exitOK)
	policySays(t, "explain deploy/wep db 80", exitFailed, "did you mean deploy/web?")
}

func TestAWorkloadStandsForAllItsPods(t *testing.T) {
	inRepository(t, "all.yaml", onlyWebReachesDB+
		podOfDeployment("db", "a", "db")+podOfDeployment("db", "b", "db")+
		podOfDeployment("web", "a", "web")+podOfDeployment("web", "b", "web")+
		podOfDeployment("rolling", "old", "web")+podOfDeployment("rolling", "new", "next"))

	policySays(t, "explain deploy/web deploy/db 80", exitOK, "default/deployment/web", "default/deployment/db")
	policySays(t, "explain deploy/rolling deploy/db 80", exitNo, "mixed", "default/rolling-5d8f-new")
	require.NotContains(t, policySays(t, "explain deploy/db deploy/db 80", exitNo), "mixed", "no pod is asked about itself")

	require.Equal(t, policySays(t, "table --pod web-5d8f-a", exitOK), policySays(t, "table --pod deploy/web", exitOK))
	policySays(t, "table --pod deploy/rolling", exitFailed, "choose one of", "default/rolling-5d8f-new")
}

func TestTablesDifferencesAndTestsTakeWorkloads(t *testing.T) {
	pods := workloadWithApp("StatefulSet", "default", "db", "db") +
		workloadWithApp("Deployment", "default", "web", "web") +
		workloadWithApp("Job", "default", "batch", "batch")
	const test = "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: db}, expect: [" +
		"{from: deploy/web, to: sts/db, port: 5432, verdict: allow}, {from: job/batch, to: sts/db, port: 5432, verdict: deny}]}\n"
	inRepository(t, "open/all.yaml", pods, "closed/all.yaml", pods+onlyWebReachesDB, "closed/db_test.yaml", test)

	require.Equal(t, policySays(t, "table closed --to db-0", exitOK), policySays(t, "table closed --to sts/db", exitOK))
	policySays(t, "diff open closed --pod job/batch --to sts/db", exitNo, "allow becomes deny")
	policySays(t, "diff open closed --pod deploy/web --to sts/db", exitNo, "isolated")
	policySays(t, "test closed", exitOK, "2 expectations passed")
}

func TestTableTakesItsFolderAfterF(t *testing.T) {
	inRepository(t,
		"app/all.yaml", onlyWebReachesDB+workloadWithApp("Deployment", "default", "db", "db"),
		"cluster/all.yaml", workloadWithApp("Deployment", "default", "web", "web"))

	require.Equal(t, policySays(t, "table app", exitOK), policySays(t, "table -f app", exitOK, "default/db"))
	policySays(t, "table -f app app", exitFailed, "the directory is given twice")

	both := policySays(t, "table app --context c=cluster", exitOK, "default/db", "default/web")
	require.Equal(t, both, policySays(t, "table -f app --context c=cluster", exitOK))
	require.NotContains(t, policySays(t, "table --context c=cluster", exitOK, "default/web"), "default/db")
}
