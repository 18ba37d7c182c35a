# Modelled on github.com/bitnami/charts. From bitnami/redis: StatefulSets, comments between rules, a label for
# clients, scripts, an octal number and a null.

apiVersion: v2
name: redis
version: 2.1.0
appVersion: "1.10"
