# Modelled on github.com/grafana/loki. From production/helm/loki with the flavor cilium: empty selectors, named
# ports, ports in quotes, rules without peers.

apiVersion: v2
name: loki
version: 2.1.0
appVersion: "1.10"
