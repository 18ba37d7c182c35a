apiVersion: v1
kind: Node
metadata:
    name: n1
spec:
    podCIDRs:
        - 10.77.1.0/24
        - fd00:77:1::/112
status:
    addresses:
        - address: 198.19.0.1
          type: InternalIP
        - address: fd00:198:19::1
          type: InternalIP
---
apiVersion: v1
kind: Node
metadata:
    name: n2
spec:
    podCIDRs:
        - 10.77.2.0/24
        - fd00:77:2::/112
status:
    addresses:
        - address: 198.19.0.2
          type: InternalIP
        - address: fd00:198:19::2
          type: InternalIP
