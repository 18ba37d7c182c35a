package k8s

import (
	"context"
	"maps"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// keyAnnotation of a WeirNode has the record of its keys. As an annotation it needs no newer CRD, and older agents keep it.
const keyAnnotation = "weir.dev/encryption"

// KeyExchange returns the WeirNodes as the store of public keys.
func (c *Client) KeyExchange(node string) encryption.Exchange {
	return annotationExchange{client: c, node: node, annotation: keyAnnotation}
}

// ModeExchange is the same for the records of connections.MasqueradeWatcher.
func (c *Client) ModeExchange(node string) encryption.Exchange {
	return annotationExchange{client: c, node: node, annotation: "weir.dev/masquerading"}
}

// BootExchange is the same for the boots in which the agents have run. A WeirNode without a record has an empty one.
func (c *Client) BootExchange(node string) encryption.Exchange {
	return annotationExchange{client: c, node: node, annotation: "weir.dev/boot", listsAll: true}
}

type annotationExchange struct {
	client           *Client
	node, annotation string
	listsAll         bool // also the WeirNodes without the annotation
}

func (annotationExchange) String() string { return "the API server" }

func (e annotationExchange) Publish(ctx context.Context, record string) error {
	nodes := e.client.Own().Nodes
	for attempt := 1; ; attempt++ {
		n, err := nodes.Get(ctx, e.node)
		metav1.SetMetaDataAnnotation(&n.ObjectMeta, e.annotation, record)
		if NotFound(err) {
			n.Name = e.node
			_, err = nodes.Create(ctx, n)
		} else if err == nil {
			_, err = nodes.Update(ctx, n)
		}
		if !Conflict(err) || attempt == listAttempts { // the agent also writes the spec, and the operator the status
			return err
		}
	}
}

func (e annotationExchange) Watch(ctx context.Context, report func(map[string]string, error)) {
	var err error
	for pause := (backoff{}); ctx.Err() == nil; pause.waitAfter(ctx, err) {
		if err = e.follow(ctx, report); NotFound(err) {
			_, err = e.client.checkSchema(ctx, "weirnodes") // it names the next step
		}
		if err != nil && statusOf(err) != http.StatusGone && ctx.Err() == nil { // an expired resource version is normal
			report(nil, err)
		}
	}
}

// follow lists the WeirNodes, and watches them until something fails.
func (e annotationExchange) follow(ctx context.Context, report func(map[string]string, error)) error {
	nodes := e.client.Own().Nodes
	all, version, err := nodes.list(ctx)
	if err != nil {
		return err
	}

	records := map[string]string{}
	update := func(n v1alpha1.WeirNode, deleted bool) (changed bool) {
		was, had := records[n.Name]
		text, has := n.Annotations[e.annotation]
		has = (has || e.listsAll) && !deleted
		if has {
			records[n.Name] = text
		} else {
			delete(records, n.Name)
		}
		return had != has || was != text
	}
	for _, n := range all {
		update(n, false)
	}

	show := func(err error) { report(maps.Clone(records), err) }
	show(nil)
	return nodes.watchAfter(ctx, version, show, func(n v1alpha1.WeirNode, deleted bool) {
		if update(n, deleted) {
			show(nil)
		}
	})
}
