package server

import (
	"bytes"
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
)

// recorder keeps the distinct connections of the node; pkg/history/recorder is one.
type recorder interface {
	History(ctx context.Context, since time.Time, namespace string, open bool) *history.Record
}

// reviewer judges denied rows again; pkg/history/opendenials has one.
type reviewer interface {
	Mark(*history.Record)
	MarkForeign(*history.Record) // for the rows of other nodes
}

// GetHistory returns the record of this node.
func (s *Server) GetHistory(ctx context.Context, r *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	if s.Recorder == nil {
		return connect.NewError(connect.CodeUnimplemented, errors.New("this server has no recorder"))
	}
	return transport.ServeHistory(r, out, func(since time.Time) (*history.Record, error) {
		record := s.Recorder.History(ctx, since, r.Namespace, r.Open)
		if r.Review && s.Denials != nil {
			s.Denials.Mark(record)
		}
		if r.OnlyDenied {
			record.Set = record.Where(isDenied)
		}
		return record, nil
	})
}

func isDenied(row *history.Row) bool { return row.Outcome == history.Denied }

// reviewHistory judges the rows of other nodes, and returns those that have a review.
func (s *Server) reviewHistory(text []byte) (*flowv1.ExplainResponse, error) {
	if s.Denials == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this server judges no rows"))
	}
	record, err := history.Read(bytes.NewReader(text))
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}

	s.Denials.MarkForeign(record)
	record.Set = record.Where(func(row *history.Row) bool { return row.Review != "" })

	var answer bytes.Buffer
	err = record.Write(&answer)
	return &flowv1.ExplainResponse{History: answer.Bytes()}, err
}
