apiVersion: v1
kind: Service
metadata: {name: near, namespace: ops}
spec:
  type: NodePort
  selector: {app: scanner}
  clusterIPs: [10.96.0.1, "fd00:96::1"]
  ports:
    - {name: tcp, port: 80, targetPort: 7000, nodePort: 30001}
    - {name: udp, port: 80, targetPort: 7000, nodePort: 30001, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata: {name: far, namespace: ops}
spec:
  type: NodePort
  selector: {app: console}
  clusterIPs: [10.96.0.2, "fd00:96::2"]
  ports:
    - {name: tcp, port: 80, targetPort: 7000, nodePort: 30002}
    - {name: udp, port: 80, targetPort: 7000, nodePort: 30002, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata: {name: sctp, namespace: shop}
spec:
  selector: {app: api}
  clusterIPs: [10.96.0.3, "fd00:96::3"]
  ports: [{port: 7000, protocol: SCTP}]
