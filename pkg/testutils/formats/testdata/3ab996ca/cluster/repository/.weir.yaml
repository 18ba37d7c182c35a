# How weir policy reads this folder. The keys are its flags, and paths start here.
fail-on-diff: never
new-only: true
render: helmfile --file helmfile.yaml template --output-dir-template "$RENDER_DIR"/'{{or
  .Release.Namespace "default"}}/{{.Release.Name}}'
