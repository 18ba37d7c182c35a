package changes

import "regexp"

// These take the name of a field for its meaning: charts and operators have no common schema, but agree on many names.
// Each keeps an opening from passing that has not the shape of a rule. The list is closed; see DESIGN.md.
var (
	// Charts and people give these names to policies and their parts.
	policyWord = regexp.MustCompile(`(?i)network[-_]?polic|netpol|endpointSelector`)
	// In a template that is no YAML, such a line opens the settings of policies.
	policyKey = regexp.MustCompile(`(?i)^ *["']?\w*network_?polic\w*["']?:`)
	// Unknown kinds of policies copy this key of the spec from Kubernetes or Cilium.
	subjectKey = regexp.MustCompile(`^(pod|endpoint)Selector$`)
	// Most kinds of policies list their rules under these keys of the spec.
	rulesKey = regexp.MustCompile(`^(in|e)gress$`)
	// Cilium's chart and ConfigMap switch enforcement by these.
	engineField = regexp.MustCompile(`(?i)\.(policyEnforcementMode|policyAuditMode|enable-policy|policy-audit-mode)$`)
	// Argo CD and k3s take the values of a chart as one text.
	valuesField = regexp.MustCompile(`\.values(Content)?$`)
	// Charts put these labels on their pods. Submatches: the label's key.
	labelPath = regexp.MustCompile(`(?i)(?:pod\.?|common)labels\.(.+)`)
	// Any field that ends in labels may reach a pod or a namespace. Submatches: the key above the labels, the field, and the label's key.
	labelField = regexp.MustCompile(`(?i)(?:\.([^.]*)(?:\.metadata)??)??\.([\w-]*labels)\.(.+)$`)
	// Some charts take labels as a list of names and values. Submatches: the item and the list.
	listedLabel = regexp.MustCompile(`^((.*[lL]abels)\[\d+\])\.(?:name|key)$`)
	// A JSON patch or an argument of --set names a label by its path. Submatches: the label's key.
	labelInPath = regexp.MustCompile(`(?i)labels[./](.+)`)
	// Things below these keys have labels, but are neither pods nor namespaces.
	withoutPods = regexp.MustCompile(`(?i)^(service|serviceAccount|(service|pod)Monitor|(prometheus)?Rules?|ingress|(http)?route|` +
		`persistence|pvc|volumeClaimTemplates?|secret(Template)?|configMap|dashboards?)$`)
	// Kyverno, Gatekeeper and the API server change other objects by these.
	mutation = regexp.MustCompile(`\.(mutate|mutations|assign)[.\[]`)
	// Charts make labels of these names.
	nameField = regexp.MustCompile(`(?i)\.((full)?nameOverride|releaseName)$`)
	// The service account is a part of the identity that policies select.
	accountField = regexp.MustCompile(`(?i)\.serviceAccount(\.?name)?$`)
	// Charts and kustomizations move their pods by these.
	namespaceField = regexp.MustCompile(`\.namespaceOverride$|^(\.helmCharts)?\.namespace$`)
	// Charts and operators pass this on to their pods, which no policy then selects.
	hostNetworkField = regexp.MustCompile(`\.hostNetwork$`)
	// An operator runs pods for an object with one of these.
	podField = regexp.MustCompile(`\.(image|imageName|replicas|instances|containers|podTemplate|resources\.(requests|limits))\b`)
	// These say what a pod runs and how often, or are texts for people.
	harmlessField = regexp.MustCompile(`(?i)\.(image\w*|resources\.(requests|limits)|annotations)\b|\.(tag|digest|version|replicas|instances|description)$`)
)
