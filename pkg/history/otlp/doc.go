// Package otlp sends the rows of a history as OpenTelemetry logs over HTTP.
//
// Rows merge, so duplicates do no harm: each round sends the rows that have changed since they were last sent.
// After a restart, all rows are sent again.
//
// OTLP lets a client repeat a request only after some statuses (response.go). A batch that is too large or has bad data is
// halved until the rest gets through. Rows that are refused raise a warning, and are sent again only when they change.
package otlp
