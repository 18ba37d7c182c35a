apiVersion: weir.net/v1
kind: PolicyTest
metadata: {name: blog}
expect:
  - {from: 192.168.8.0/24, to: "svc:blog/web:80", verdict: allow}
  - {from: blog/web, to: blog/db, port: sql, verdict: allow}
  - {from: world, to: blog/db, port: sql, verdict: deny}
