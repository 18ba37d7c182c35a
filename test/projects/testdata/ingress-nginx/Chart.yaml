# Modelled on github.com/kubernetes/ingress-nginx. It has hook Jobs, named target ports, an IngressClass, empty
# keys, and a rule with ports but no peers.

apiVersion: v2
name: ingress-nginx
version: 2.1.0
appVersion: "1.10"
