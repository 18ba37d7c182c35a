# The API reads exchange rates from an outside service. It may look up that one name, connect to the
# addresses of the answer, and send only GET requests below /rates/.
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: rates
  namespace: shop
spec:
  endpointSelector:
    matchLabels:
      app: api
  egress:
    - toCIDR: [192.0.2.53/32]
      toPorts:
        - ports:
            - port: "53"
          rules:
            dns:
              - matchName: rates.example.com
    - toFQDNs:
        - matchName: rates.example.com
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP
          rules:
            http:
              - method: GET
                path: /rates/.*
