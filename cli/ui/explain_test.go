package ui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
)

// oneDenial is a source of one denied flow, which gives each draft the same verdict.
type oneDenial struct {
	flowv1.FlowsClient
	verdict string
}

func denyingAgent(verdict string) *transport.Client {
	return &transport.Client{FlowsClient: oneDenial{verdict: verdict}}
}

func (d oneDenial) Explain(context.Context, *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
	pod := gen.EventPeer{IP: "10.0.0.1", Pod: "t/db-0", Workload: "StatefulSet/db", Labels: []string{"k8s:app=db", "k8s:colour=blue", "k8s:io.kubernetes.pod.namespace=t"}}
	event, err := json.Marshal(gen.Event{Type: gen.EventDrop, Reason: "policy-default-deny", Direction: gen.DirectionEgress, Proto: "TCP",
		Rule: gen.Rule{Kind: gen.RuleDefaultDeny}, Source: pod, Destination: gen.EventPeer{IP: "192.0.2.1", Port: 443}})
	return &flowv1.ExplainResponse{Event: string(event), DraftVerdict: d.verdict}, err
}

func remedyOf(t *testing.T, p Page, recorded ...*history.Row) Remedy {
	p.history = &historyCache{}
	record := &history.Record{}
	for _, r := range recorded {
		record.Add(*r)
	}
	p.history.last.Store(&snapshot{Record: record})

	var panel struct{ Remedy Remedy }
	text, err := p.explanation(t.Context(), "")
	require.NoError(t, errors.Join(err, json.Unmarshal(text, &panel)))
	return panel.Remedy
}

func TestAPolicyThatWouldNotHelpIsNotShown(t *testing.T) {
	require.NotEmpty(t, remedyOf(t, Page{Source: denyingAgent("allow")}).YAML)
	require.Empty(t, remedyOf(t, Page{Source: denyingAgent("deny")}).YAML)
	require.Contains(t, fmt.Sprint(remedyOf(t, Page{Source: denyingAgent("")}).Notes), "could not try")
}

func TestAPolicySelectsPodsAsTheirOwnerDoes(t *testing.T) {
	p := Page{Source: denyingAgent("allow"), SelectorKeys: func(context.Context, string, string) ([]string, error) { return []string{"colour"}, nil }}
	require.Contains(t, remedyOf(t, p).YAML, "colour: blue")
	require.NotContains(t, remedyOf(t, p).YAML, "app: db")
	p.SelectorKeys = func(context.Context, string, string) ([]string, error) { return nil, errors.New("forbidden") }
	require.Regexp(t, "(?s)app: db.*cannot be read: forbidden", fmt.Sprint(remedyOf(t, p)))
}

func TestAPolicyKeepsTheOtherPodsOfTheHistoryOutOrNamesThem(t *testing.T) {
	neighbour := func(colour string) *history.Row {
		return call("t/copy", "t/web", 80, func(r *history.Row) {
			r.From.Labels = []string{"k8s:app=db", "k8s:colour=" + colour, "k8s:io.kubernetes.pod.namespace=t"}
		})
	}

	p := Page{Source: denyingAgent("allow")}
	require.NotContains(t, remedyOf(t, p).YAML, "colour")
	require.Contains(t, remedyOf(t, p, neighbour("red")).YAML, "colour: blue")
	require.Contains(t, fmt.Sprint(remedyOf(t, p, neighbour("blue")).Notes), "no label separates it from Deployment/copy")
}

func TestTheMenuTellsNodesFromTheOutside(t *testing.T) {
	pod := flow.Peer{End: endOf(&history.End{Labels: []string{"k8s:io.kubernetes.pod.namespace=t"}})}
	for label, own := range map[string]string{"reserved:host": nodes, "reserved:remote-node": nodes, "reserved:world-ipv4": outside} {
		for _, namespace := range []string{nodes, outside} {
			chosen := menuFilters(&http.Request{Form: url.Values{"namespace": {namespace}}})
			wanted, err := flow.CompileFilters([]flow.Filter{{"source_label": chosen[0].SourceLabel}}, nil)
			require.NoError(t, err)
			require.Equal(t, namespace == own, wanted(&flow.Flow{Source: flow.Peer{End: endOf(&history.End{Labels: []string{label}})}, Destination: pod}), label)
		}
	}
}
