//go:build kube

package kube

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// workload is a stand-in for a program, with the labels, owner, ports and calls of the real one.
type workload struct {
	name   string // NAMESPACE/NAME
	kind   string // empty: a Deployment
	owner  string // KIND/NAME of an operator's resource
	labels string // KEY=VALUE, with spaces between; a leading "/" stands for app.kubernetes.io/
	extra  string // more labels, which no selector has
	node   int    // 1: node1; 2: another; 0: any
	tasks  string // of the program app, with spaces between. KIND,SERVER calls one of the servers.
	host   bool   // it has the node's network
	idle   bool   // it has no replicas
}

// server is an address that workloads call. One with a variable is in their environment, and the others are in their code.
type server struct{ variable, url string }

var servers = map[string]server{
	"apiserver":    {"", "tcp://10.96.0.1:443"},
	"db.primary":   {"DATABASE_URL", "postgresql://pg-rw.db:5432/app"},
	"db.replica":   {"REPLICA_URL", "postgresql://pg-ro.db:5432/app"},
	"db.wal":       {"", "postgresql://pg-rw:5432"},
	"nats":         {"NATS_URL", "nats://nats.messaging:4222"},
	"filer":        {"BUCKET_URL", "http://seaweedfs-filer.storage:8888/buckets"},
	"master":       {"", "grpc://seaweedfs-master-0.seaweedfs-master.storage:19333"},
	"volume":       {"", "http://seaweedfs-volume-0.seaweedfs-volume.storage:8080"},
	"orders":       {"ORDERS_URL", "http://orders.shop:80"},
	"reviews":      {"REVIEWS_URL", "http://reviews:80"},
	"ray":          {"RAY_ADDRESS", "http://ml-head-svc.ml.svc.cluster.local:6379"},
	"wiki.queue":   {"QUEUE_URL", "nats://wiki-queue:4222"},
	"out.payments": {"", "https://api.payments.test:443"},
	"out.tax":      {"", "https://old.tax.test:443"},
	"out.flags":    {"", "https://cdn.flags.test:443"},
	"out.crm":      {"", "https://api.crm.test:443"},
	"out.models":   {"", "https://hub.models.test:443"},
	"out.sso":      {"", "https://login.sso.test:443"},
	"out.updates":  {"", "https://updates.wiki.test:443"},
}

const (
	// webPorts are those of a server that the ingress controller does not call.
	webPorts = " serve,,:8080 announce,metrics,:9090"
	// routedPorts are those of a server that it calls.
	routedPorts = " announce,routes,:8080 announce,metrics,:9090"

	rayLabels = "/name=kuberay /created-by=kuberay-operator ray.io/cluster=ml ray.io/is-ray-node=yes"
	// rayMesh listens on a port that the kernel chooses, and calls that of each other member.
	rayMesh = " announce,ray,:0 each,ray,"
)

// release returns the labels that a Helm chart gives.
func release(name string) string { return "/name=" + name + " /instance=" + name }

func seaweed(part string) string { return release("seaweedfs") + " /component=" + part }

var platform = []workload{
	{name: "ingress/haproxy-ingress", kind: "DaemonSet", labels: release("haproxy-ingress"), host: true,
		tasks: "announce,ingress,:80 each,routes, connect,apiserver"},
	{name: "monitoring/prometheus", node: 1, labels: release("prometheus") + " /component=server", tasks: "serve,,:9090 each,metrics, connect,apiserver"},
	{name: "monitoring/log-agent", kind: "DaemonSet", labels: release("log-agent"), tasks: "announce,metrics,:2020 connect,apiserver call,nats"},
	{name: "messaging/nats", kind: "StatefulSet", node: 1, labels: release("nats") + " /component=nats", tasks: "serve,,:4222 serve,,:6222 serve,,:8222"},
	{name: "cnpg-system/cnpg-controller", node: 2, labels: "/name=cloudnative-pg /instance=cnpg",
		tasks: "serve,,:9443 announce,metrics,:8080 each,instances, connect,apiserver"},
	postgres(1, "primary"),
	postgres(2, "replica"),
	{name: "storage/seaweedfs-master", kind: "StatefulSet", node: 1, labels: seaweed("master"), tasks: "serve,,:9333 serve,,:19333"},
	{name: "storage/seaweedfs-volume", kind: "StatefulSet", node: 1, labels: seaweed("volume"), tasks: "serve,,:8080 serve,,:18080 stream,master"},
	{name: "storage/seaweedfs-filer", kind: "StatefulSet", node: 2, labels: seaweed("filer"), tasks: "serve,,:8888 serve,,:18888 stream,master call,volume"},
	{name: "kube-system/sealed-secrets", node: 1, labels: release("sealed-secrets"), tasks: "serve,,:8080 announce,metrics,:8081 connect,apiserver"},
}

var applications = []workload{
	{name: "shop/storefront", node: 1, labels: release("storefront"), tasks: "call,orders call,reviews call,filer call,out.flags" + routedPorts},
	{name: "shop/orders", node: 2, labels: release("orders"), extra: "/version=1.0 /managed-by=Helm helm.sh/chart=orders-1.0",
		tasks: "load,db.primary stream,db.primary stream,nats call,out.payments call,out.tax" + webPorts},
	reviews("app=reviews"),
	{name: "shop/admin", node: 1, labels: release("admin"), tasks: "call,db.replica" + webPorts}, // nobody uses it during the record
	{name: "shop/coupons", node: 1, labels: release("coupons"), tasks: "load,db.primary call,out.crm" + webPorts},
	{name: "shop/invoicer", idle: true, labels: release("invoicer"), tasks: "call,nats call,db.primary call,filer"},
	{name: "shop/sitemap", kind: "CronJob", labels: release("sitemap"), tasks: "need,db.replica once,filer"},
	{name: "airflow/airflow-scheduler", node: 2, labels: "tier=airflow component=scheduler release=airflow", tasks: "call,db.primary connect,apiserver"},
	{name: "ml/ml-head-x7k2p", kind: "Pod", owner: "RayCluster/ml", node: 1,
		labels: rayLabels + " ray.io/node-type=head ray.io/group=headgroup ray.io/identifier=ml-head", tasks: "serve,,:6379 serve,,:8265" + rayMesh},
	rayWorker("b4n9q"),
	preview("pr-11"),
	preview("pr-12"),
}

var (
	migration = workload{name: "shop/orders-migrate-5tw8d", kind: "Job", labels: "/name=orders-migrate /instance=orders", tasks: "once,db.primary"}
	bareJob   = workload{name: "shop/orders-hook-m2c6z", kind: "Job", node: 2, tasks: "once,db.primary"}

	wikiQueue = workload{name: "wiki/wiki-queue", node: 1, labels: release("wiki") + " /component=queue", tasks: "serve,,:4222"}
	// wikiClients end if a call fails at their start, so one denial hides the next.
	wikiClients = []workload{
		{name: "wiki/wiki-web", node: 2, labels: release("wiki") + " /component=web",
			tasks: "need,db.primary need,wiki.queue need,out.sso call,db.primary call,wiki.queue call,filer" + routedPorts},
		{name: "wiki/wiki-worker", node: 1, labels: release("wiki") + " /component=worker",
			tasks: "need,db.primary need,wiki.queue need,filer call,wiki.queue call,db.primary call,out.updates"},
	}
)

func postgres(number int, role string) workload {
	w := workload{name: fmt.Sprint("db/pg-", number), kind: "Pod", owner: "Cluster/pg", node: 1}
	w.labels = fmt.Sprintf("cnpg.io/cluster=pg cnpg.io/instanceName=pg-%d cnpg.io/podRole=instance cnpg.io/instanceRole=%s role=%[2]s", number, role)
	w.tasks = "serve,,:5432 announce,instances,:8000 announce,metrics,:9187 connect,apiserver"
	if role == "replica" {
		w.node = 2
		w.tasks += " stream,db.wal"
	}
	return w
}

func reviews(labels string) workload {
	return workload{name: "shop/reviews", node: 2, labels: labels, tasks: "call,db.primary call,nats" + webPorts}
}

func rayWorker(suffix string) workload {
	return workload{name: "ml/ml-small-worker-" + suffix, kind: "Pod", owner: "RayCluster/ml", node: 2,
		labels: rayLabels + " ray.io/node-type=worker ray.io/group=small ray.io/identifier=ml-worker", tasks: "call,ray call,out.models" + rayMesh}
}

func preview(namespace string) workload {
	return workload{name: namespace + "/storefront", node: 2, labels: "/name=storefront /instance=" + namespace, tasks: "call,orders call,out.flags" + routedPorts}
}

// airflowTask is a pod without an owner, as Airflow's Kubernetes executor makes it.
func airflowTask(dag, task, run string) workload {
	labels := "tier=airflow component=worker release=airflow kubernetes_executor=True airflow_version=2.10.5 airflow-worker=7 try_number=1"
	return workload{name: fmt.Sprintf("airflow/%s-%s-%s", dag, task, run), kind: "Pod", tasks: "need,db.primary need,out.crm once,filer",
		labels: fmt.Sprintf("%s dag_id=%s task_id=%s run_id=scheduled__2027-01-10T0000000000-%s", labels, dag, task, run)}
}

// frontend is a Service, and perhaps the Ingress that leads to it.
type frontend struct {
	name     string // NAMESPACE/NAME
	selector string // as the labels of a workload
	ports    string // PORT[:TARGET[:NODEPORT]], with spaces between
	headless bool
	routed   bool
}

var services = []frontend{
	{name: "monitoring/prometheus", selector: release("prometheus"), ports: "80:9090"},
	{name: "messaging/nats", selector: release("nats"), ports: "4222"},
	{name: "messaging/nats-headless", selector: release("nats"), ports: "4222 6222 8222", headless: true},
	{name: "cnpg-system/cnpg-webhook", selector: "/name=cloudnative-pg", ports: "443:9443"},
	{name: "db/pg-rw", selector: "cnpg.io/cluster=pg cnpg.io/instanceRole=primary", ports: "5432"},
	{name: "db/pg-ro", selector: "cnpg.io/cluster=pg cnpg.io/instanceRole=replica", ports: "5432"},
	{name: "db/pg-any", selector: "cnpg.io/cluster=pg cnpg.io/podRole=instance", ports: "5432", headless: true},
	{name: "storage/seaweedfs-master", selector: seaweed("master"), ports: "9333 19333", headless: true},
	{name: "storage/seaweedfs-volume", selector: seaweed("volume"), ports: "8080 18080", headless: true},
	{name: "storage/seaweedfs-filer", selector: seaweed("filer"), ports: "8888 18888", headless: true},
	{name: "kube-system/sealed-secrets", selector: release("sealed-secrets"), ports: "8080"},
	{name: "shop/storefront", selector: release("storefront"), ports: "80:8080", routed: true},
	{name: "shop/orders", selector: release("orders"), ports: "80:8080"},
	{name: "shop/reviews", selector: "app=reviews", ports: "80:8080"},
	{name: "shop/admin", selector: release("admin"), ports: "80:8080", routed: true},
	{name: "shop/coupons", selector: release("coupons"), ports: "80:8080:30080"}, // nobody calls the node port during the record
	{name: "ml/ml-head-svc", selector: "ray.io/cluster=ml ray.io/node-type=head", ports: "6379 8265", headless: true},
	previewService("pr-11"),
	previewService("pr-12"),
}

var wikiServices = []frontend{
	{name: "wiki/wiki-queue", selector: wikiQueue.labels, ports: "4222"},
	{name: "wiki/wiki-web", selector: wikiClients[0].labels, ports: "80:8080", routed: true},
}

func previewService(namespace string) frontend {
	return frontend{name: namespace + "/storefront", selector: preview(namespace).labels, ports: "80:8080", routed: true}
}

type object = map[string]any

func parseLabels(text string) map[string]string {
	labels := map[string]string{}
	for label := range strings.FieldsSeq(text) {
		if strings.HasPrefix(label, "/") {
			label = "app.kubernetes.io" + label
		}
		key, value, _ := strings.Cut(label, "=")
		labels[key] = value
	}
	return labels
}

func manifest(apiVersion, kind, namespacedName string, spec object) object {
	namespace, name, _ := strings.Cut(namespacedName, "/")
	return object{"apiVersion": apiVersion, "kind": kind, "metadata": object{"namespace": namespace, "name": name}, "spec": spec}
}

func (m *month) applyObjects(objects []object) {
	text, err := yaml.Marshal(object{"apiVersion": "v1", "kind": "List", "items": objects})
	require.NoError(m.t, err)
	m.Apply(string(text))
}

// addNamespaces returns once pods can start in them. The namespaces of previews have a common label.
func (m *month) addNamespaces(names ...string) {
	var objects []object
	for _, name := range names {
		metadata := object{"name": name}
		if strings.HasPrefix(name, "pr-") {
			metadata["labels"] = parseLabels("env=preview")
		}
		objects = append(objects, object{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
	}

	m.applyObjects(objects)
	m.eventually("kubectl -n " + names[len(names)-1] + " get serviceaccount default")
}

// addOwner creates the resource of an operator, and its kind.
func (m *month) addOwner(kind, namespacedName string) {
	m.Apply(fmt.Sprintf(`---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %ss.example.com},
  spec: {group: example.com, scope: Namespaced, names: {kind: %s, plural: %[1]ss},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object}}}}}]}}`,
		strings.ToLower(kind), kind))
	m.must("kubectl wait --for=condition=Established crd --all")
	m.applyObjects([]object{manifest("example.com/v1", kind, namespacedName, object{})})
}

func (m *month) expose(services ...frontend) {
	var objects []object
	for _, s := range services {
		objects = append(objects, manifest("v1", "Service", s.name, s.spec()))
		if s.routed {
			objects = append(objects, manifest("networking.k8s.io/v1", "Ingress", s.name, s.route()))
		}
	}
	m.applyObjects(objects)
}

func (s frontend) spec() object {
	spec := object{"selector": parseLabels(s.selector)}
	if s.headless {
		spec["clusterIP"] = "None"
	}

	var ports []object
	for numbers := range strings.FieldsSeq(s.ports) {
		port := object{"name": fmt.Sprint("port", len(ports))}
		for i, number := range strings.Split(numbers, ":") {
			port[[]string{"port", "targetPort", "nodePort"}[i]], _ = strconv.Atoi(number)
		}
		if port["nodePort"] != nil {
			spec["type"] = "NodePort"
		}
		ports = append(ports, port)
	}
	spec["ports"] = ports
	return spec
}

func (s frontend) route() object {
	namespace, name, _ := strings.Cut(s.name, "/")
	path := object{"path": "/", "pathType": "Prefix", "backend": object{"service": object{"name": name, "port": object{"number": 80}}}}
	rule := object{"host": name + "." + namespace + ".site.test", "http": object{"paths": []object{path}}}
	return object{"ingressClassName": "haproxy", "rules": []object{rule}}
}

// create applies workloads, and does not wait for them.
func (m *month) create(workloads ...workload) {
	var objects []object
	for _, w := range workloads {
		objects = append(objects, m.manifestOf(w))
	}
	m.applyObjects(objects)
}

func (m *month) manifestOf(w workload) object {
	labels := parseLabels(w.labels + " " + w.extra)
	template := object{"metadata": object{"labels": labels}, "spec": w.podSpec(m.shared)}
	job := object{"backoffLimit": 0, "template": template}
	spec := object{"selector": object{"matchLabels": parseLabels(w.labels)}, "template": template}

	switch w.kind {
	case "Pod":
		pod := manifest("v1", "Pod", w.name, w.podSpec(m.shared))
		maps.Copy(pod["metadata"].(object), object{"labels": labels, "ownerReferences": m.ownersOf(w)})
		return pod
	case "Job":
		return manifest("batch/v1", "Job", w.name, job)
	case "CronJob":
		return manifest("batch/v1", "CronJob", w.name, object{"schedule": "0 3 * * *", "suspend": true, "jobTemplate": object{"spec": job}})
	case "StatefulSet":
		_, spec["serviceName"], _ = strings.Cut(w.name, "/")
		return manifest("apps/v1", w.kind, w.name, spec)
	case "DaemonSet":
		return manifest("apps/v1", w.kind, w.name, spec)
	}

	if w.idle {
		spec["replicas"] = 0
	}
	return manifest("apps/v1", "Deployment", w.name, spec)
}

func (m *month) ownersOf(w workload) []object {
	kind, name, isOwned := strings.Cut(w.owner, "/")
	if !isOwned {
		return nil
	}

	namespace, _, _ := strings.Cut(w.name, "/")
	uid := m.must(fmt.Sprintf("kubectl -n %s get %ss.example.com %s -o 'jsonpath={.metadata.uid}'", namespace, strings.ToLower(kind), name))
	return []object{{"apiVersion": "example.com/v1", "kind": kind, "name": name, "uid": uid, "controller": true}}
}

func (w workload) podSpec(shared string) object {
	spec := object{
		"containers":         []object{w.container()},
		"hostNetwork":        w.host,
		"enableServiceLinks": false,
		"volumes": []object{
			{"name": "res", "hostPath": object{"path": shared + "/res"}},
			{"name": "ctl", "hostPath": object{"path": shared + "/ctl"}},
		},
	}
	if strings.Contains(w.tasks, "once,") {
		spec["restartPolicy"] = "Never"
	}

	if w.node != 0 {
		operator := map[int]string{1: "In", 2: "NotIn"}[w.node]
		term := object{"matchExpressions": []object{{"key": "kubernetes.io/hostname", "operator": operator, "values": []string{"node1"}}}}
		spec["affinity"] = object{"nodeAffinity": object{"requiredDuringSchedulingIgnoredDuringExecution": object{"nodeSelectorTerms": []object{term}}}}
	}
	return spec
}

// container runs the tasks. Its results are in the name of NAMESPACE.POD.
func (w workload) container() object {
	field := func(name, path string) object {
		return object{"name": name, "valueFrom": object{"fieldRef": object{"fieldPath": path}}}
	}
	env := []object{
		field("NAMESPACE", "metadata.namespace"), field("NAME", "metadata.name"), field("POD_IP", "status.podIP"),
		{"name": "POD", "value": "$(NAMESPACE).$(NAME)"}, {"name": "RES", "value": "/res"}, {"name": "GOMAXPROCS", "value": "1"},
	}

	var args []string
	var ports []object
	for task := range strings.FieldsSeq(w.tasks) {
		_, rest, _ := strings.Cut(task, ",")
		if s, isCall := servers[rest]; isCall {
			address, _ := url.Parse(s.url) // a wrong one fails the calls
			task += "," + address.Host

			isSet := slices.ContainsFunc(env, func(o object) bool { return o["name"] == s.variable })
			if s.variable != "" && !isSet {
				env = append(env, object{"name": s.variable, "value": s.url})
			}
		}
		args = append(args, task)

		_, port, _ := strings.Cut(rest, ",:")
		if number, _ := strconv.Atoi(port); number != 0 {
			ports = append(ports, object{"containerPort": number})
		}
	}

	container := object{
		"name": "main", "image": "localhost/engine:1", "command": []string{"app"}, "args": args, "env": env, "ports": ports,
		"volumeMounts": []object{{"name": "res", "mountPath": "/res"}, {"name": "ctl", "mountPath": "/ctl"}},
	}
	if len(ports) > 0 {
		container["readinessProbe"] = object{"tcpSocket": object{"port": ports[0]["containerPort"]}, "periodSeconds": 3, "timeoutSeconds": 10}
	}

	// A pod leaves its groups, and answers until its clients have heard of that.
	container["lifecycle"] = object{"preStop": object{"exec": object{"command": []string{"sh", "-c", "rm -f /res/*/$POD; sleep 8"}}}}
	return container
}
