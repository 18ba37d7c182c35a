apiVersion: weir.net/v1
kind: PolicyTest
metadata: {name: api}
names:
  - {name: pay.example.com, addresses: [203.0.113.20, "2001:db8::20"]}
  - {name: ads.example.com, addresses: [203.0.113.30]}
  - {name: blog.example.com, addresses: [203.0.113.20]}
expect:
  - {from: web, to: api, port: http, http: {method: GET, path: /products/7}, verdict: allow, rule: "CiliumNetworkPolicy shop/api-in ingress[0]"}
  - {from: web, to: api, port: http, http: {method: DELETE, path: /products/7}, verdict: deny}
  - {from: web, to: api, port: http, http: {path: /products/../admin}, verdict: deny}
  - {from: web, to: api, port: http, http: {method: POST, path: /orders, headers: ["X-Customer: 42"]}, verdict: allow}
  - {from: web, to: api, port: http, http: {method: POST, path: /orders}, verdict: deny}
  - {from: [admin, node], to: api, port: http, http: {path: /admin}, verdict: allow}
  - {from: api, to: dns, port: [53, 53/UDP], dns: pay.example.com, verdict: allow}
  - {from: api, to: dns, port: [53, 53/UDP], dns: evil.test, verdict: deny}
  - {from: api, to: pay.example.com, port: 443, verdict: allow}
  - {from: api, to: [ads.example.com, world], port: 443, verdict: deny}
  # A name rule allows addresses, and this name shares one with pay.example.com.
  - {from: api, to: blog.example.com, port: 443, verdict: allow}
