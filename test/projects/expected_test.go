package projects

// project says what is true of a folder of testdata. Pods are named without their namespace.
type project struct {
	name string
	// cells of the table, "FROM TO:PORT LETTER". A letter such as "./I" is IPv4/IPv6.
	cells []string
	// services has the verdicts of "FROM SERVICE PORT" or "FROM INGRESS".
	services map[string]bool
	// lint has all findings, without the notes: "CODE POLICY".
	lint []string
	// notes has some of the notes, in the same form.
	notes []string
	edit  edit
	// changes has every verdict that the edit changes, with the new verdict.
	changes []string
}

// edit replaces a text that occurs once in a file.
type edit struct{ file, old, new string }

var projects = []project{{
	name: "online-boutique",
	cells: []string{
		"world frontend:8080/TCP .",
		"loadgenerator frontend:8080/TCP .",
		"loadgenerator cartservice:7070/TCP I",
		"checkoutservice cartservice:7070/TCP .",
		"cartservice redis-cart:6379/TCP .",
		"frontend redis-cart:6379/TCP I",
		"world redis-cart:6379/TCP I",
	},
	services: map[string]bool{"world svc:frontend-external 80": true, "loadgenerator svc:cartservice grpc": false},
	lint:     []string{"WL401 frontend"},
	edit:     edit{"network-policies/policies.yaml", "app: cartservice\n    ports", "app: checkoutservice\n    ports"},
	changes:  []string{"cartservice -> redis-cart 6379/TCP: deny", "checkoutservice -> redis-cart 6379/TCP: allow"},
}, {
	name: "bookinfo",
	cells: []string{
		"world productpage-v1:9080/TCP .", // no policy selects it
		"productpage-v1 reviews-v3:9080/TCP .",
		"productpage-v1 ratings-v1:9080/TCP I",
		"reviews-v1 ratings-v1:9080/TCP I",
		"reviews-v2 ratings-v1:9080/TCP .",
		"reviews-v2 reviews-v3:9080/TCP I",
	},
	services: map[string]bool{"productpage-v1 svc:reviews http": true, "ratings-v1 svc:reviews 9080": false},
	edit:     edit{"policies.yaml", "[v2, v3]", "[v1, v2]"},
	changes:  []string{"reviews-v1 -> ratings-v1 9080/TCP: allow", "reviews-v3 -> ratings-v1 9080/TCP: deny"},
}, {
	name: "kube-prometheus",
	cells: []string{
		"prometheus-adapter grafana:3000/TCP I",
		"world prometheus-adapter:6443/TCP .",
		"grafana node:9100/TCP .", // the exporter's policy has no effect in the host network
	},
	services: map[string]bool{"grafana svc:node-exporter https": true, "world svc:grafana 3000": false},
	// The pods of Prometheus are not in the folder.
	notes:   []string{"WL202 prometheus", "WL203 prometheus", "WL203 grafana", "WL203 node-exporter"},
	lint:    []string{"WL206 node-exporter", "WL401 prometheus-adapter"},
	edit:    edit{"grafana.yaml", "name: prometheus\n", "name: prometheus-adapter\n"},
	changes: []string{"prometheus-adapter -> grafana 3000/TCP: allow", "prometheus-kube-prometheus~ -> grafana 3000/TCP: deny"},
}, {
	name: "argo-cd",
	cells: []string{
		"argocd-application-controller-0 argocd-redis:6379/TCP .",
		"argocd-dex-server argocd-repo-server:8081/TCP I",
		"argocd-dex-server argocd-repo-server:8084/TCP .",
		"world argocd-repo-server:8084/TCP I", // all namespaces are not the world
		"argocd-redis argocd-server:8080/TCP E",
		"argocd-redis argocd-repo-server:8081/TCP B",
	},
	services: map[string]bool{"world svc:argocd-server 443": true, "argocd-redis svc:argocd-server 443": false},
	notes:    []string{"WL108 repo-server"},
	lint:     []string{"WL401 server"},
	edit:     edit{"install.yaml", "- port: 8084", "- port: 8084\n    - port: 8081"},
	changes:  []string{"argocd-dex-server -> argocd-repo-server 8081/TCP: allow", "argocd-repo-server -> argocd-repo-server 8081/TCP: allow"}, // redis may still not send
}, {
	name: "flux",
	cells: []string{
		"notification-controller source-controller:9090/TCP .",
		"tenant source-controller:9090/TCP I",
		"tenant source-controller:8080/TCP .",
		"tenant notification-controller:9292/TCP .",
		"world notification-controller:9292/TCP I",
	},
	services: map[string]bool{"notification-controller svc:source-controller 80": true, "tenant svc:source-controller 80": false},
	notes:    []string{"WL108 allow-scraping", "WL108 allow-webhooks"},
	edit:     edit{"flux-system/gotk-components.yaml", "- port: 8080", "- port: http"},
	changes:  []string{"tenant -> source-controller 8080/TCP: deny", "tenant -> source-controller 9090/TCP: allow"},
}, {
	name: "sock-shop",
	cells: []string{
		"world front-end:8079/TCP .",
		"world carts:80/TCP .", // the misspelt selector protects nothing
		"orders orders-db:27017/TCP .",
		"carts orders-db:27017/TCP I",
	},
	services: map[string]bool{"world svc:front-end 80": true},
	lint:     []string{"WL202 cart-access"},
	// A change of the workload alone, which gives it the rights of another one.
	edit: edit{"manifests/shop.yml",
		"name: carts\n  template:\n    metadata:\n      labels:\n        name: carts",
		"name: orders\n  template:\n    metadata:\n      labels:\n        name: orders"},
	changes: []string{"carts -> orders-db 27017/TCP: allow"},
}, {
	name: "longhorn",
	cells: []string{
		"backup longhorn-manager:9500/TCP .",
		"controller longhorn-manager:9500/TCP I",
		"controller longhorn-ui:8000/TCP .",
		"default-backend longhorn-ui:8000/TCP I",
		"longhorn-manager longhorn-ui:8000/TCP I",
	},
	services: map[string]bool{"controller ing:ui": true, "backup svc:longhorn-frontend http": false},
	// One dash makes two peers of one.
	edit:    edit{"network-policy/policies.yaml", "  podSelector: {", "- podSelector: {"},
	changes: []string{"default-backend -> longhorn-ui all ports: allow"},
}, {
	name: "metallb",
	cells: []string{
		"scraper controller:7472/TCP .",
		"scraper controller:9443/TCP I",
		"node controller:7472/TCP .", // a node may reach its pods
		"controller node:7946/UDP .",
	},
	lint:    []string{"WL209 controller"},
	edit:    edit{"metallb.yaml", "containerPort: 7472", "containerPort: 7500"}, // the rule follows the port's name
	changes: []string{"scraper -> controller 7472/TCP: deny", "scraper -> controller 7500/TCP: allow"},
}, {
	name: "ingress-nginx",
	cells: []string{
		"world demo-controller:443/TCP .",
		"world demo-controller:8443/TCP .",
		"world demo-controller:10254/TCP I",
		"demo-admission-create demo-controller:8443/TCP .",
	},
	services: map[string]bool{"world svc:demo-admission https-webhook": true},
	edit:     edit{"values.yaml", "metrics: false", "metrics: true"},
	changes:  []string{"world -> demo-controller 10254/TCP: allow", "demo-admission-create -> demo-controller 10254/TCP: allow", "demo-controller -> demo-controller 10254/TCP: allow"},
}, {
	name: "cert-manager",
	cells: []string{
		"world demo-webhook:10250/TCP ./I", // 0.0.0.0/0 has no IPv6 address
		"demo demo-webhook:6080/TCP ./I",   // an ipBlock matches pods too
		"demo-webhook demo:9402/TCP E",
	},
	lint:    []string{"WL401 demo-allow-ingress"},
	edit:    edit{"values.yaml", "{cidr: 0.0.0.0/0}", "{cidr: 0.0.0.0/0, except: [203.0.113.0/24]}"},
	changes: []string{"203.0.113.0/24 -> demo-webhook all ports (IPv4): deny"},
}, {
	name: "redis",
	cells: []string{
		"client demo-master-0:6379/TCP .",
		"stranger demo-master-0:6379/TCP I",
		"demo-replicas-0 demo-master-0:6379/TCP .",
		"demo-replicas-0 demo-master-0:9121/TCP E",
		"world demo-replicas-0:9121/TCP .",
	},
	services: map[string]bool{"client svc:demo-headless 6379": true, "stranger svc:demo-headless 6379": false},
	edit:     edit{"values.yaml", "allowExternal: false", "allowExternal: true"},
	changes: []string{
		"world -> demo-master-0 6379/TCP: allow", "world -> demo-replicas-0 6379/TCP: allow",
		"stranger -> demo-master-0 6379/TCP: allow", "stranger -> demo-replicas-0 6379/TCP: allow",
	},
}, {
	name: "loki",
	cells: []string{
		"world demo-gateway:8080/TCP .", // a rule with ports and no peers
		"demo-gateway demo-write-0:3100/TCP .",
		"coredns demo-write-0:3100/TCP I", // {} means the policy's namespace
		"demo-write-0 coredns:53/UDP .",
		"demo-write-0 coredns:53/TCP E",
	},
	services: map[string]bool{"coredns svc:demo-gateway 80": true},
	edit:     edit{"values.yaml", "198.51.100.0/24", "198.51.100.0/24, 192.0.2.0/24"},
	changes:  []string{"demo-write-0 -> 192.0.2.0/24 443/TCP (IPv4): allow"},
}}
