apiVersion: v1
kind: ConfigMap
metadata: {name: files}
data:
  db.sh: |
    echo postgres:x:70:70::/tmp:/bin/sh >>/etc/passwd
    cd /debian/usr/lib/postgresql/*/bin
    start-stop-daemon -S -c 70:70 -x "$PWD/initdb" -- -D /tmp/data --no-sync --no-locale --auth=trust
    echo host all all all trust >/tmp/data/pg_hba.conf
    exec start-stop-daemon -S -c 70:70 -x "$PWD/postgres" -- -D /tmp/data -h '*' -k /tmp -F -c jit=off
  web.sh: |
    mkdir -p /var/lib/nginx
    exec nginx -e stderr -c /files/nginx.conf
  nginx.conf: |
    daemon off;
    user root;
    error_log stderr warn;
    worker_rlimit_nofile 4096;
    events { worker_connections 4000; }
    http { access_log off; server { listen 8000-8049; return 200 hello; } }
  gateway.sh: |
    mkdir -p /var/lib/nginx
    sed 's|return 200 hello;|location / { proxy_pass http://rates.example.test; }|' /files/nginx.conf >/tmp/nginx.conf
    exec nginx -e stderr -c /tmp/nginx.conf
---
apiVersion: v1
kind: ConfigMap
metadata: {name: files, namespace: kube-system}
data:
  dns.sh: exec coredns -conf /files/Corefile
  Corefile: |
    . {
      errors
      ready
      kubernetes cluster.local
      cache 30
    }
    example.test {
      hosts {
        192.0.2.1 rates.example.test secure.example.test
        ttl 5
      }
    }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: coredns}
rules: [{apiGroups: ["", discovery.k8s.io], resources: [namespaces, services, endpointslices], verbs: [list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: coredns}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: coredns}
subjects: [{kind: ServiceAccount, name: default, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: watcher}
rules: [{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: watcher}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: watcher}
subjects: [{kind: ServiceAccount, name: default, namespace: default}]
