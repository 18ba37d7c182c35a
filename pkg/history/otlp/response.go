package otlp

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	contentType = "application/x-protobuf"

	maxResponse   = 64 << 10
	maxReason     = 200
	maxRetryAfter = 24 * time.Hour
)

// Numbers of fields in the responses. The generated package of the service would link a gateway for gRPC.
const (
	fieldPartialSuccess = 1 // of ExportLogsServiceResponse
	fieldRejected       = 1 // of ExportLogsPartialSuccess
	fieldMessage        = 2 // of ExportLogsPartialSuccess, and of Status
)

// action is what OTLP lets a client do after a request.
type action int

const (
	proceed action = iota // the collector has taken the request, if not all of its rows
	retry                 // the same request, later
	split                 // its rows or its size are at fault, so only other requests may follow
	skip                  // it must not be repeated, and smaller ones would fare no better
)

// outcome is the result of one request.
type outcome struct {
	action     action
	reason     string // empty if all rows have arrived
	rejected   uint64 // rows, with proceed
	retryAfter time.Duration
}

func outcomeOf(response *http.Response) outcome {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponse)) // the status decides
	isProtobuf := response.Header.Get("Content-Type") == contentType
	status := response.StatusCode

	if status/100 == 2 {
		return partialSuccess(body)
	}

	if isProtobuf {
		body = field(body, fieldMessage, protowire.BytesType)
	}
	o := outcome{action: skip, reason: fmt.Sprintf("status %d and %.*q", status, maxReason, body)}
	switch status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		o.action = split
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		o.action = retry
		o.retryAfter = retryAfter(response.Header.Get("Retry-After"))
	}
	if status < http.StatusBadRequest { // a redirect: no collector has seen the rows
		o.action = retry
	}
	return o
}

func partialSuccess(body []byte) outcome {
	partial := field(body, fieldPartialSuccess, protowire.BytesType)
	rejected, _ := protowire.ConsumeVarint(field(partial, fieldRejected, protowire.VarintType))
	if rejected == 0 {
		return outcome{}
	}

	message := field(partial, fieldMessage, protowire.BytesType)
	return outcome{rejected: rejected, reason: fmt.Sprintf("a partial success and %.*q", maxReason, message)}
}

// field returns the value of a field without its length, or nil if the message lacks it or is damaged before it.
func field(message []byte, number protowire.Number, kind protowire.Type) []byte {
	for {
		foundNumber, foundKind, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if foundNumber != number || foundKind != kind {
			message = message[size:]
			continue
		}

		_, _, tagSize := protowire.ConsumeTag(message)
		value := message[tagSize:size]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		return value
	}
}

// retryAfter reads seconds or a date. It returns 0 for anything else.
func retryAfter(header string) time.Duration {
	var d time.Duration
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		d = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(header); err == nil {
		d = time.Until(date)
	}
	return min(max(d, 0), maxRetryAfter)
}
