apiVersion: v1
kind: ConfigMap
metadata:
  name: scripts
  namespace: {{ .Release.Namespace | quote }}
data:
  start.sh: |
    #!/bin/sh

    exec server "$@"
  server.conf: |-
    # Not a comment of YAML.
    save ""
  note: >
    A folded text
    of two lines.

      And an indented one.
