package ui

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// Remedy is empty if no policy denies the connection.
type Remedy struct {
	YAML      string        `json:"yaml,omitempty"`
	Obstacles []string      `json:"obstacles,omitempty"` // why no added policy helps; there is no YAML then
	Notes     []string      `json:"notes,omitempty"`     // about the YAML
	Others    []OtherChange `json:"others,omitempty"`    // only for a cell
}

// OtherChange is connections outside a cell whose verdict the YAML changes too.
type OtherChange struct {
	From    []string `json:"from"`
	To      []string `json:"to"`
	Ports   string   `json:"ports"`
	Family  string   `json:"family,omitempty"`
	Verdict string   `json:"verdict"` // see simulate.Outcome
}

const staysDenied = "A policy for this connection was tried, and it would stay denied. See the matching rules below."

// RemedyFor returns the remedy for an explained flow.
func RemedyFor(x *flowv1.ExplainResponse, around suggest.Surroundings) (r Remedy, err error) {
	var e gen.Event
	if err := json.Unmarshal([]byte(x.Event), &e); err != nil {
		return r, fmt.Errorf("reading the flow: %w", err)
	}

	if e.Reason != drop.Policy.String() && e.Reason != drop.PolicyDeny.String() {
		return r, nil
	}
	if x.Advice != "" {
		return Remedy{Obstacles: []string{"At egress, " + x.Advice + "."}}, nil
	}

	var documents [][]byte
	ends := judgements(x, e)
	for _, j := range ends {
		if !j.Denied {
			r.Notes = append(r.Notes, engineNotes(j)...)
			continue
		}
		text, notes, err := allow(e, j, around)
		if err != nil {
			r.Obstacles = append(r.Obstacles, fmt.Sprintf("At %s, %s.", j.Direction, err))
		}
		documents = append(documents, text)
		r.Notes = append(r.Notes, notes...)
	}

	if r.Obstacles != nil && len(x.Judgements) == 0 && e.Rule.Policy.Kind == "ClusterNetworkPolicy" {
		r.Obstacles = append(r.Obstacles,
			"The flow does not tell the tier of that rule. If it is the tier Baseline, an ordinary policy does override it.")
	}
	if r.Obstacles != nil || documents == nil {
		return Remedy{Obstacles: r.Obstacles}, nil
	}

	if len(ends) == 1 && e.Direction == gen.DirectionEgress && e.Destination.Pod != "" && e.L7.Protocol != "DNS" {
		r.Notes = append(r.Notes, "the destination was not asked, and may deny this too")
	}
	if e.L7.Ech {
		r.Notes = append(r.Notes, "the ClientHello was encrypted, so it stays refused if a policy denies ECH")
	}

	text, err := yamltext.Format(bytes.Join(documents, []byte("---\n")))
	return Remedy{YAML: string(text), Notes: slices.Compact(r.Notes)}, err
}

// Judged returns what may be shown of a remedy whose YAML has got a verdict; empty: none.
func (r Remedy) Judged(verdict string) Remedy {
	switch verdict {
	case whytext.Deny:
		return Remedy{Obstacles: []string{staysDenied}}
	case "":
		r.Notes = append(r.Notes, "the agent could not try this policy, so check it with weir why once it is applied")
	}
	return r
}

// judgements returns the present verdicts. The recorded one stands in for a missing one.
func judgements(x *flowv1.ExplainResponse, e gen.Event) []*flowv1.Judgement {
	if slices.ContainsFunc(x.Judgements, func(j *flowv1.Judgement) bool { return j.Direction == string(e.Direction) }) {
		return x.Judgements
	}

	recorded := &flowv1.Judgement{
		Direction: string(e.Direction),
		Denied:    x.VerdictNow != "allow",
		Rule:      &flowv1.Rule{Kind: string(e.Rule.Kind), Text: e.Rule.Text},
	}
	if e.Rule.Kind == "" && history.IsDefaultDeny(e.Rule.Text) { // the history keeps only the text
		recorded.Rule.Kind = string(gen.RuleDefaultDeny)
	}
	recorded.Baseline = e.Rule.Policy.Kind == "BaselineAdminNetworkPolicy"
	return append(slices.Clone(x.Judgements), recorded)
}

// allow returns the policy for one end that denies, or the reason why there is none.
func allow(e gen.Event, j *flowv1.Judgement, around suggest.Surroundings) (text []byte, notes []string, err error) {
	if j.Direction != string(e.Direction) && gen.RuleKind(j.Rule.GetKind()) != gen.RulePolicy { // this end has no rules for requests
		e.Type, e.L7 = gen.EventDrop, gen.FlowRequest{}
	}

	notes, err = cause(e, j)
	if err != nil {
		return nil, nil, err
	}

	dir := types.Egress
	if j.Direction == string(gen.DirectionIngress) {
		dir = types.Ingress
	}
	var suggested suggest.Result
	if j.NamespacePolicy != nil && e.Source.Pod != "" {
		suggested, err = suggest.AllowNamespace(e, subjectOf(j.NamespacePolicy))
	} else {
		suggested, err = suggest.AllowBeside(e, dir, isolatingPolicies(j), around)
	}
	if err != nil {
		return nil, nil, err
	}
	text, err = yaml.Marshal(suggested.Objects[0].Value)
	return text, append(notes, suggested.Notes...), err
}

// cause fails unless a denial comes from a missing rule. The notes say what an added rule overrides.
func cause(e gen.Event, j *flowv1.Judgement) (notes []string, err error) {
	kind := gen.RuleKind(j.Rule.GetKind())
	switch {
	case !e.Destination.AnswerExpired.IsZero():
		return nil, errors.New("a rule allows the name, but its DNS answer has expired; let the client look it up again, or raise dns-min-ttl")
	case kind == gen.RuleDefaultDeny, kind == gen.RuleModeAlways, kind == gen.RuleEndpointAlways:
	case kind == gen.RulePolicy && e.Type == gen.EventL7: // rules for requests only allow
	case kind == gen.RulePolicy && j.Baseline:
		notes = []string{"it overrides the Baseline rule " + j.Rule.Text}
	case kind == gen.RulePolicy:
		return nil, fmt.Errorf("the deny rule %s decides; narrow or remove that rule", j.Rule.Text)
	case kind == "":
		return nil, errors.New("the rule that decided is not known any more; choose a newer flow")
	default:
		return nil, fmt.Errorf("no missing rule is the cause: %s", j.Rule.Text)
	}
	return notes, nil
}

// engineNotes warns of an end at which only a policy of another kind allows the connection.
func engineNotes(j *flowv1.Judgement) (notes []string) {
	for _, p := range isolatingPolicies(j) {
		notes = append(notes, fmt.Sprintf("if your CNI plugin enforces NetworkPolicies, %s needs a rule for the call at %s too", p.Resource, j.Direction))
	}
	return notes
}

// isolatingPolicies returns the NetworkPolicies that isolate the pod of a verdict, with only their names and subjects.
func isolatingPolicies(j *flowv1.Judgement) (all []*types.Policy) {
	for _, isolation := range j.Isolations {
		resource := types.Resource{Kind: k8s.KindNetworkPolicy, Namespace: isolation.Namespace, Name: isolation.Name}
		all = append(all, &types.Policy{Resource: resource, Subject: subjectOf(isolation)})
	}
	return all
}

func subjectOf(isolation *flowv1.Isolation) (s labels.Selector) {
	operators := map[string]labels.Operator{}
	for _, o := range []labels.Operator{labels.In, labels.NotIn, labels.Exists, labels.DoesNotExist} {
		operators[o.String()] = o
	}

	for _, r := range isolation.Subject {
		s = s.With(labels.Requirement{Source: labels.SourceK8s, Key: r.Key, Operator: operators[r.Operator], Values: r.Values})
	}
	return s
}
