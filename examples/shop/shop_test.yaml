# Tests of the shop's policies; run them with: weir policy test examples/shop
apiVersion: weir.net/v1
kind: PolicyTest
metadata:
  name: shop
namespaces:
  - name: guests
    labels:
      team: guests
pods:
  # A second copy of the frontend, and a pod of another namespace with the same labels.
  - name: frontend-2
    namespace: shop
    labels:
      app: frontend
    ports:
      - name: http
        port: 8081
  - name: frontend
    namespace: guests
    labels:
      app: frontend
outside:
  - name: passer-by
    addresses: [198.51.100.20]
expect:
  # The chain from the internet to the database, and nothing beside it.
  - from: customer
    to: [shop/frontend, frontend-2]
    port: http
    verdict: allow
    rule: "NetworkPolicy shop/frontend ingress[0]"
  - from: [abuser, passer-by]
    to: shop/frontend
    port: http
    verdict: deny
    rule: NetworkPolicy shop/frontend
  - from: [shop/frontend, frontend-2]
    to: api
    port: http
    verdict: allow
    rule: "NetworkPolicy shop/api ingress[0]"
  - from: shop/frontend
    to: api
    port: [admin, ICMP]
    verdict: deny
  - from: api
    to: db
    port: sql
    verdict: allow
    rule: "NetworkPolicy shop/db ingress[0]"
  - from: [shop/frontend, customer]
    to: db
    port: [sql, gossip/UDP]
    verdict: deny
  - from: db
    to: [customer, api, 198.51.100.20]
    port: 443
    verdict: deny
    rule: default deny
  # The label alone is not enough: the pod must also be in the namespace shop.
  - from: guests/frontend
    to: api
    port: http
    verdict: deny
    rule: NetworkPolicy shop/api
  # The console of ops reaches everything in the shop; the scanner reaches nothing, whatever other rules allow.
  - from: console
    to: [shop/frontend, api, db]
    port: [80, 9001, 53/UDP, ICMP]
    verdict: allow
    rule: "CiliumNetworkPolicy shop/operators ingress[0]"
  - from: scanner
    to: [shop/frontend, api, db]
    port: [80, 9001]
    verdict: deny
    rule: "CiliumNetworkPolicy shop/operators ingressDeny[0]"
  - from: scanner
    to: console
    port: 8443
    verdict: allow
    rule: not isolated
  - from: node
    to: [shop/frontend, db]
    port: 1
    verdict: allow
  # The API may look up one name, and only read from its addresses.
  - {from: api, to: resolver, port: 53/UDP, dns: rates.example.com, verdict: allow}
  - {from: api, to: resolver, port: 53/UDP, dns: ads.example.com, verdict: deny}
  - {from: api, to: rates.example.com, port: 80, http: {method: GET, path: /rates/eur}, verdict: allow}
  - {from: api, to: rates.example.com, port: 80, http: {method: POST, path: /rates/eur}, verdict: deny}
names:
  - {name: rates.example.com, addresses: [192.0.2.80]}
