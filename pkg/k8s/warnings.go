package k8s

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/source"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Codes of the warnings.
const (
	codeAway    = "kubernetes-away"    // no kind can be read
	codeUnread  = "kubernetes-unread"  // one kind cannot be read
	codeMissing = "kubernetes-missing" // objects are held although the server lacks them
	codeSlow    = "kubernetes-slow"
	codeCRDs    = "kubernetes-crds" // the operator has not installed them
)

const acceptCommand = "weir source accept " + source.Kubernetes

// warn renews all warnings, and logs the new ones.
func (m *Mirror) warn() {
	byCode := map[string][]health.Warning{codeAway: nil, codeUnread: nil, codeMissing: nil, codeSlow: m.slow(), codeCRDs: m.missingCRDs()}
	told := m.cfg.Warnings.List()
	for _, r := range m.kinds {
		w, wrong := m.warning(r)
		if !wrong {
			continue
		}
		byCode[w.Code] = append(byCode[w.Code], w)
		if !slices.ContainsFunc(told, func(t health.Warning) bool { return t.Code == w.Code && t.Subject == w.Subject }) {
			m.cfg.Logger.Warn("A source has a problem", "warning", w.Text, "next", w.Next)
			told = append(told, w)
		}
	}
	for code, list := range byCode {
		m.cfg.Warnings.Replace(code, list...)
	}
}

// slowAnswer is the time for one object from which a server counts as slow.
const slowAnswer = time.Second

func (m *Mirror) slow() []health.Warning {
	if m.answerTime < slowAnswer || m.away.err != nil {
		return nil
	}
	return []health.Warning{{Code: codeSlow, Next: "check the load of the server and of this node; try: kubectl get --raw '/readyz?verbose'",
		Text: fmt.Sprintf("the API server %s needs more than %s to answer, so changes and new pods may be late", m.cfg.Client.name(), slowAnswer)}}
}

// missingCRDs names those of Weir's own CRDs that the server lacks and of which no object is held.
func (m *Mirror) missingCRDs() []health.Warning {
	var names []string
	for _, r := range m.kinds {
		if r.group == table.CiliumGroup && r.absent() {
			names = append(names, r.qualified())
		}
	}
	if len(names) == 0 || m.away.err != nil {
		return nil
	}
	return []health.Warning{{Code: codeCRDs, Next: "start weir-operator, which installs the CRDs, or look at its log",
		Text: "the API server does not have " + strings.Join(names, ", ") + "; all other kinds are read"}}
}

// absent reports whether a kind has neither a CRD nor held objects.
func (r *reflection) absent() bool {
	return r.isPolicy() && statusOf(r.unread.err) == http.StatusNotFound && len(r.objects) == 0
}

// warning says why the objects of a kind may differ from those of the server.
func (m *Mirror) warning(r *reflection) (w health.Warning, wrong bool) {
	w = health.Warning{Subject: r.name, Breaks: health.BreaksEnforcement}
	switch {
	case m.away.err != nil:
		w.Code, w.Subject, w.Since = codeAway, "", m.away.since
		w.Text = fmt.Sprintf("the API server %s cannot be read: %v; running pods keep their policies, and unknown pods wait", m.cfg.Client.name(), m.away.err)
		w.Next = "check the server, its address (--k8s-api-server) and the agent's credentials; try: kubectl get --raw /readyz"
	case r.absent():
		return w, false // a cluster needs no CRDs
	case r.unread.err != nil:
		w.Code, w.Since = codeUnread, r.unread.since
		w.Text, w.Next = r.whyUnread()
	case len(r.Missing) > 0:
		names := slices.Sorted(maps.Keys(r.Missing))
		if len(names) > 5 {
			names = append(names[:5], fmt.Sprintf("%d more", len(names)-5))
		}
		until := slices.MinFunc(slices.Collect(maps.Values(r.Missing)), time.Time.Compare)
		w.Code, w.Next = codeMissing, "apply them again; to delete them now: "+acceptCommand
		w.Text = fmt.Sprintf("objects of the kind %s vanished from the API server (restored store?) and stay in force until %sZ: %s",
			r.name, until.UTC().Format(time.DateTime), strings.Join(names, ", "))
	default:
		return w, false
	}
	return w, true
}

func (r *reflection) whyUnread() (text, next string) {
	switch statusOf(r.unread.err) {
	case http.StatusForbidden:
		text, next = "the agent is not allowed to read "+r.qualified(), "add the verbs list and watch for this resource to the agent's ClusterRole"
	case http.StatusNotFound:
		text, next = "the API server does not have "+r.qualified(), "install the CRD"
	default:
		text, next = fmt.Sprintf("%s cannot be read: %v", r.qualified(), r.unread.err), "kubectl get -A "+r.qualified()
	}
	if isSilent(r.unread.err) {
		return text + "; changes apply minutes late", "check the proxies and load balancers between this node and the API server"
	}
	switch {
	case !r.known:
		return text + "; the start waits for them, and running pods keep their policies", next
	case r.isWorkload():
		return text + "; the last known state stays in force", next
	case len(r.objects) == 0:
		return text + "; no object of this kind is in force", next
	case r.isPolicy() && refused(r.unread.err):
		next += "; to delete the objects instead: " + acceptCommand
	}
	return fmt.Sprintf("%s; the last known state (%s) stays in force", text, spell.Count(len(r.objects), "object")), next
}
