package changes

import "regexp"

// guess takes the name of a field for its meaning. Charts and operators have no common schema, but they agree on many names.
type guess struct {
	pattern  string // for a key, or for a path as in leaves
	reason   string
	example  string // it matches
	nearMiss string // it does not
}

// guesses holds the rows of the table below, so that a test can try them all.
var guesses []guess

func addGuess(g guess) *regexp.Regexp {
	guesses = append(guesses, g)
	return regexp.MustCompile(g.pattern)
}

// The guessed names: of policies, then of labels, then of other settings of pods.
var (
	policyWord = addGuess(guess{
		pattern:  `(?i)network[-_]?polic|netpol|endpointSelector`,
		reason:   "charts and people give these names to policies and their parts",
		example:  ".metrics.networkPolicy.enabled",
		nearMiss: ".image.pullPolicy",
	})

	policyKey = addGuess(guess{
		pattern:  `(?i)^ *["']?\w*network_?polic\w*["']?:`,
		reason:   "in a template that is no YAML, such a line opens the settings of policies",
		example:  "  extraNetworkPolicies:",
		nearMiss: "  kind: NetworkPolicy",
	})

	subjectKey = addGuess(guess{
		pattern:  `^(pod|endpoint)Selector$`,
		reason:   "unknown kinds of policies copy this key of the spec from Kubernetes or Cilium",
		example:  "podSelector",
		nearMiss: "nodeSelector",
	})

	rulesKey = addGuess(guess{
		pattern:  `^(in|e)gress$`,
		reason:   "most kinds of policies list their rules under these keys of the spec",
		example:  "egress",
		nearMiss: "ingressClassName",
	})

	engineField = addGuess(guess{
		pattern:  `(?i)\.(policyEnforcementMode|policyAuditMode|enable-policy|policy-audit-mode)$`,
		reason:   "Cilium's chart and ConfigMap switch enforcement by these",
		example:  ".data.enable-policy",
		nearMiss: ".data.enable-ipv6",
	})

	valuesField = addGuess(guess{
		pattern:  `\.values(Content)?$`,
		reason:   "Argo CD and k3s take the values of a chart as one text",
		example:  ".spec.source.helm.values",
		nearMiss: ".spec.valuesFrom",
	})

	// Submatches: the label's key.
	labelPath = addGuess(guess{
		pattern:  `(?i)(?:pod\.?|common)labels\.(.+)`,
		reason:   "charts put these labels on their pods",
		example:  ".controller.podLabels.team",
		nearMiss: ".service.labels.team",
	})

	// Submatches: the key above the labels, the field, and the label's key.
	labelField = addGuess(guess{
		pattern:  `(?i)(?:\.([^.]*)(?:\.metadata)??)??\.([\w-]*labels)\.(.+)$`,
		reason:   "any field that ends in labels may reach a pod or a namespace",
		example:  ".worker.extraLabels.team",
		nearMiss: ".worker.labelSelector.team",
	})

	// Submatches: the item and the list.
	listedLabel = addGuess(guess{
		pattern:  `^((.*[lL]abels)\[\d+\])\.(?:name|key)$`,
		reason:   "some charts take labels as a list of names and values",
		example:  ".podLabels[0].name",
		nearMiss: ".env[0].name",
	})

	// Submatches: the label's key.
	labelInPath = addGuess(guess{
		pattern:  `(?i)labels[./](.+)`,
		reason:   "a JSON patch or an argument of --set names a label by its path",
		example:  "/metadata/labels/team",
		nearMiss: "/metadata/annotations/team",
	})

	withoutPods = addGuess(guess{
		pattern: `(?i)^(service|serviceAccount|(service|pod)Monitor|(prometheus)?Rules?|ingress|(http)?route|` +
			`persistence|pvc|volumeClaimTemplates?|secret(Template)?|configMap|dashboards?)$`,
		reason:   "things below these keys have labels, but are neither pods nor namespaces",
		example:  "serviceMonitor",
		nearMiss: "server",
	})

	mutation = addGuess(guess{
		pattern:  `\.(mutate|mutations|assign)[.\[]`,
		reason:   "Kyverno, Gatekeeper and the API server change other objects by these",
		example:  ".spec.rules[0].mutate.patchesJson6902",
		nearMiss: ".spec.rules[0].validate.message",
	})

	nameField = addGuess(guess{
		pattern:  `(?i)\.((full)?nameOverride|releaseName)$`,
		reason:   "charts make labels of these names",
		example:  ".redis.fullnameOverride",
		nearMiss: ".redis.name",
	})

	accountField = addGuess(guess{
		pattern:  `(?i)\.serviceAccount(\.?name)?$`,
		reason:   "the service account is a part of the identity that policies select",
		example:  ".serviceAccount.name",
		nearMiss: ".serviceAccount.create",
	})

	namespaceField = addGuess(guess{
		pattern:  `\.namespaceOverride$|^(\.helmCharts)?\.namespace$`,
		reason:   "charts and kustomizations move their pods by these",
		example:  ".grafana.namespaceOverride",
		nearMiss: ".serviceMonitor.namespace",
	})

	hostNetworkField = addGuess(guess{
		pattern:  `\.hostNetwork$`,
		reason:   "charts and operators pass this on to their pods, which no policy then selects",
		example:  ".controller.hostNetwork",
		nearMiss: ".controller.hostPort",
	})

	podField = addGuess(guess{
		pattern:  `\.(image|imageName|replicas|instances|containers|podTemplate|resources\.(requests|limits))\b`,
		reason:   "an operator runs pods for an object with one of these",
		example:  ".spec.instances",
		nearMiss: ".spec.secretName",
	})

	harmlessField = addGuess(guess{
		pattern:  `(?i)\.(image\w*|resources\.(requests|limits)|annotations)\b|\.(tag|digest|version|replicas|instances|description)$`,
		reason:   "these say what a pod runs and how often, or are texts for people",
		example:  ".spec.image.tag",
		nearMiss: ".spec.port",
	})
)
