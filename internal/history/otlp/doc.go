// Package otlp sends the rows of a history as OpenTelemetry logs over HTTP.
//
// Rows merge, so duplicates do no harm: each round sends the rows that have changed since they were last sent.
// After a restart, all rows are sent again.
//
// A request has up to 200 rows. It is repeated if the collector is unreachable, redirects, or answers 429, 502, 503 or 504.
// The pause doubles from 1 to 8 minutes, or follows a longer Retry-After of at most a day. After 400 or 413, the batch is
// halved until the rest gets through. OTLP allows no retry after another error or a partial success.
// Such an error still starts the pause.
// Rows that are refused raise a warning, and are sent again only when they change.
package otlp
