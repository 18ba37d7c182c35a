package ui

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"google.golang.org/protobuf/encoding/protojson"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/internal/offline/remedy"
)

// explain answers with the explanation of a flow or a cell, and adds the field "remedy".
func (p *Page) explain(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	var (
		x    *flowv1.ExplainResponse
		text []byte
		err  error
	)
	if p.Folder != nil {
		x, err = p.Folder.Explain(r.FormValue("q"))
	} else {
		x, err = p.Source.Explain(ctx, &flowv1.ExplainRequest{Uuid: r.FormValue("q")})
	}
	if err == nil {
		text, err = withRemedy(x)
	}
	reply(w, "application/json", text, err)
}

func withRemedy(x *flowv1.ExplainResponse) ([]byte, error) {
	var fields map[string]any
	text, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(x)
	if err := errors.Join(err, json.Unmarshal(text, &fields)); err != nil {
		return nil, err
	}
	if fields["remedy"], err = remedy.For(x); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}
