# Modelled on github.com/metallb/metallb. It has a speaker in the host network, an old API version and a name
# with a colon.

apiVersion: v1
kind: Namespace
metadata:
  name: metallb-system
---
## Roles
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-system:speaker
rules:
- apiGroups: [""]
  resources: ["nodes"]
  verbs: ["get"]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: speaker
  namespace: metallb-system
---
apiVersion: apps/v1beta2
kind: Deployment
metadata:
  name: controller
  namespace: metallb-system
spec:
  selector:
    matchLabels:
      app: controller
  template:
    metadata:
      labels:
        app: controller
    spec:
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 7472
          name: monitoring
        - containerPort: 9443
          name: webhook
        resources:
          limits:
            cpu: "0.2"
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: speaker
  namespace: metallb-system
spec:
  selector:
    matchLabels:
      app: speaker
  template:
    metadata:
      labels:
        app: speaker
    spec:
      hostNetwork: true
      serviceAccountName: speaker
      containers:
      - name: main
        image: example.org/app:1.4
        ports:
        - containerPort: 7946
          name: memberlist-tcp
        - containerPort: 7946
          name: memberlist-udp
          protocol: UDP
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: public
  namespace: metallb-system
spec:
  addresses: [192.0.2.64-192.0.2.95]
