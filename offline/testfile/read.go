package testfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// APIVersion is that of a test's document; its kind is k8s.KindTest.
const APIVersion = "weir.net/v1"

// maxExpectations is how many connections one test may ask for; three long lists
// stand for far more than their text shows.
const maxExpectations = 100_000

// File is one test.
type File struct {
	Name         string // of the object
	Path         string // of the file
	Namespaces   map[string]map[string]string
	Pods         []simulate.SketchedPod
	Hosts        []simulate.SketchedHost
	Names        map[string][]netip.Addr // the answers of DNS servers, by canonical name
	Expectations []Expectation
}

// Expectation is a connection and what the policies must make of it. From, To
// and Port are as written; a list has been taken apart.
type Expectation struct {
	Line           int
	From, To, Port string
	Family         string // IPv4, IPv6, or empty: those that both ends have
	Verdict        types.Verdict
	Rule           string           // empty: any
	Request        *explain.Request // nil: the expectation is about the connection
}

// The form of the document.
type document struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name string `json:"name"`
	} `json:"metadata"`
	Namespaces []struct {
		Name   string            `json:"name"`
		Labels map[string]string `json:"labels"`
	} `json:"namespaces"`
	Pods []struct {
		Namespace      string            `json:"namespace"`
		Name           string            `json:"name"`
		Labels         map[string]string `json:"labels"`
		ServiceAccount string            `json:"serviceAccount"`
		Addresses      []string          `json:"addresses"`
		Ports          []port            `json:"ports"`
	} `json:"pods"`
	Outside []struct {
		Name      string   `json:"name"`
		Addresses []string `json:"addresses"`
	} `json:"outside"`
	Names []struct {
		Name      string   `json:"name"`
		Addresses []string `json:"addresses"`
	} `json:"names"`
	Expect []expect `json:"expect"`
}

type expect struct {
	From    words  `json:"from"`
	To      words  `json:"to"`
	Port    words  `json:"port"`
	Family  string `json:"family"`
	Verdict string `json:"verdict"`
	Rule    string `json:"rule"`
	HTTP    *struct {
		Method  string   `json:"method"`
		Path    string   `json:"path"`
		Host    string   `json:"host"`
		Headers []string `json:"headers"`
	} `json:"http"`
	DNS        string `json:"dns"`
	ServerName string `json:"serverName"`
	ECH        bool   `json:"ech"`
}

type port struct {
	Name     string `json:"name"`
	Port     int    `json:"port"`
	Protocol string `json:"protocol"`
}

// words is a text, a number, or a list of them.
type words []string

// UnmarshalJSON keeps what is neither as a word that is nothing, for read to refuse.
func (w *words) UnmarshalJSON(b []byte) error {
	var list []json.RawMessage
	if json.Unmarshal(b, &list) != nil {
		list = []json.RawMessage{b}
	}
	for _, item := range list {
		var s string
		if json.Unmarshal(item, &s) != nil {
			if s = string(item); strings.Trim(s, "0123456789") != "" {
				s = ""
			}
		}
		*w = append(*w, s)
	}
	return nil
}

// reader collects what is wrong with one document.
type reader struct {
	doc    k8s.Document
	lineOf func(string) int
	errs   []error
}

func (r *reader) fail(path, format string, args ...any) {
	r.errs = append(r.errs, &k8s.FieldError{File: r.doc.File, Line: r.lineOf(path), Kind: r.doc.Kind, Name: r.doc.Name,
		Path: path, Problem: fmt.Sprintf(format, args...)})
}

// Read reads a document of the kind. The error joins a *k8s.FieldError for
// everything that is wrong.
func Read(d k8s.Document) (*File, error) {
	r := &reader{doc: d, lineOf: func(string) int { return d.Line }}
	if d.APIVersion != APIVersion {
		r.fail("apiVersion", "%q is not known for this kind; give %s", d.APIVersion, APIVersion)
		return nil, errors.Join(r.errs...)
	}
	var doc document
	var err error
	if r.lineOf, err = d.DecodeLined(&doc); err != nil {
		return nil, err
	}
	f := &File{Name: spell.Printable(doc.Metadata.Name), Path: d.File, Namespaces: map[string]map[string]string{}}
	if f.Name == "" {
		r.fail("metadata.name", "is missing; give the test a name")
	}
	for i, n := range doc.Namespaces {
		if n.Name == "" {
			r.fail(fmt.Sprintf("namespaces[%d].name", i), "is missing")
		}
		f.Namespaces[n.Name] = n.Labels
	}
	for i, p := range doc.Pods {
		at := fmt.Sprintf("pods[%d]", i)
		if p.Namespace == "" || p.Name == "" || strings.Contains(p.Namespace+p.Name, "/") {
			r.fail(at, "needs a namespace and a name")
		}
		f.Pods = append(f.Pods, simulate.SketchedPod{Namespace: spell.Printable(p.Namespace), Name: spell.Printable(p.Name), ServiceAccount: p.ServiceAccount,
			Labels: p.Labels, Addrs: r.addrs(p.Addresses, at), Ports: r.ports(p.Ports, at)})
	}
	for i, h := range doc.Outside {
		at := fmt.Sprintf("outside[%d]", i)
		if h.Name == "" || len(h.Addresses) == 0 {
			r.fail(at, "needs a name and addresses")
		}
		f.Hosts = append(f.Hosts, simulate.SketchedHost{Host: simulate.Host{Name: spell.Printable(h.Name), Addrs: r.addrs(h.Addresses, at)}})
	}
	f.Names = map[string][]netip.Addr{}
	for i, n := range doc.Names {
		at := fmt.Sprintf("names[%d]", i)
		name, ok := simulate.DNSName(n.Name)
		if !ok || len(n.Addresses) == 0 {
			r.fail(at, "needs a name such as api.example.com, and addresses")
		}
		f.Names[name] = append(f.Names[name], r.addrs(n.Addresses, at)...)
	}
	if len(doc.Expect) == 0 {
		r.fail("expect", "is empty; add at least one expectation")
	}
	for i, e := range doc.Expect {
		at := fmt.Sprintf("expect[%d]", i)
		one := r.expectation(e, at)
		if len(e.Port) == 0 {
			e.Port = words{""}
		}
		if n := len(e.From) * len(e.To); n > maxExpectations || len(f.Expectations)+n*len(e.Port) > maxExpectations {
			r.fail(at, "the test has more than %d connections; split it", maxExpectations)
			break
		}
		for _, one.From = range e.From {
			for _, one.To = range e.To {
				for _, one.Port = range e.Port {
					f.Expectations = append(f.Expectations, one)
				}
			}
		}
	}
	if err := errors.Join(r.errs...); err != nil {
		return nil, err
	}
	return f, nil
}

// expectation reads a member of expect, whose lists are taken apart later.
func (r *reader) expectation(e expect, at string) Expectation {
	one := Expectation{Line: r.lineOf(at), Family: e.Family, Rule: e.Rule, Request: r.request(e, at)}
	switch e.Verdict {
	case "allow":
		one.Verdict = types.Allow
	case "deny":
	case "":
		r.fail(at+".verdict", "is missing; give allow or deny")
	default:
		r.fail(at+".verdict", "%q is not known; give allow or deny", e.Verdict)
	}
	if e.Family != "" && e.Family != target.IPv4 && e.Family != target.IPv6 {
		r.fail(at+".family", "%q is not known; give IPv4 or IPv6, or remove the field for both", e.Family)
	}
	r.words(e.From, at+".from", "a name such as shop/web, node or world, an address")
	r.words(e.To, at+".to", "a name such as shop/web, node or world, an address")
	if len(e.Port) == 0 && len(e.To) > 0 && !slices.ContainsFunc(e.To, func(to string) bool { return !target.HasBackends(to) }) {
		return one // Services and Ingresses know their ports
	}
	if r.words(e.Port, at+".port", "a port such as 80, http, 53/UDP or ICMP") {
		for _, p := range e.Port {
			if _, err := target.ParsePort(p); err != nil {
				r.fail(at+".port", "%s", err)
			}
		}
	}
	return one
}

// request reads the fields http, dns, serverName and ech; nil if there is none.
func (r *reader) request(e expect, at string) *explain.Request {
	var line, host string
	var headers []string
	field := ".dns"
	if h := e.HTTP; h != nil {
		field, line, host, headers = ".http", cmp.Or(h.Method, "GET")+" "+cmp.Or(h.Path, "/"), h.Host, h.Headers
	}
	request, err := explain.ParseRequest(line, host, headers, e.DNS)
	if err == nil {
		field = ".serverName"
		request, err = explain.WithServerName(request, e.ServerName, e.ECH)
	}
	if err != nil {
		r.fail(at+field, "%s", err)
	}
	return request
}

// words reports whether every word is one.
func (r *reader) words(w words, path, want string) bool {
	if len(w) == 0 {
		r.fail(path, "is missing; give %s, or a list of them", want)
	}
	for _, s := range w {
		if s == "" {
			r.fail(path, "is not text; give %s, or a list of them", want)
			return false
		}
	}
	return len(w) > 0
}

func (r *reader) addrs(texts []string, at string) []netip.Addr {
	var out []netip.Addr
	for i, s := range texts {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Zone() != "" {
			r.fail(fmt.Sprintf("%s.addresses[%d]", at, i), "%q is not an IP address; give one like 203.0.113.10", s)
			continue
		}
		out = append(out, a.Unmap())
	}
	return out
}

func (r *reader) ports(ports []port, at string) []simulate.Port {
	var out []simulate.Port
	for i, p := range ports {
		path := fmt.Sprintf("%s.ports[%d]", at, i)
		proto := wtypes.ProtoTCP
		if p.Protocol != "" {
			var err error
			if proto, err = wtypes.ParseProto(p.Protocol); err != nil || !proto.HasPorts() {
				r.fail(path+".protocol", "%q is not known; give TCP, UDP or SCTP", p.Protocol)
			}
		}
		if p.Port < 1 || p.Port > 65535 {
			r.fail(path+".port", "%d is not a port; give 1 to 65535", p.Port)
		}
		out = append(out, simulate.Port{Name: p.Name, Proto: proto, Port: uint16(p.Port)})
	}
	return out
}
