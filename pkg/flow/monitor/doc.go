// Package monitor turns the records of the data plane into events.
//
// # What
//
// Decode reads one record of the event ring into an Event: host byte order,
// addresses, wall-clock time. Source reads the ring, and by Losses the counters of lost
// records and of those left out.
//
// # Neighbours
//
// Reads maps/eventsmap (the ring) and maps/metricsmap (the count of events that found no
// room), through small interfaces. Its events get names from pkg/flow/parser
// and are kept by pkg/flow/ring.
//
// # Rules
//
// Decode takes any bytes and never panics. Events of an endpoint beyond its share never
// reach the ring. The kernel counts them, and Source reports them once a second as one
// event of type Lost with the endpoint.
//
// # After a restart
//
// Losses of the time without an agent are told first, then the records that waited in the
// ring are read. Package eventsmap pins the ring; a file holds the counts that were told.
//
// # Try it
//
//	go test ./pkg/flow/monitor
//	go test -fuzz FuzzDecode ./pkg/flow/monitor
package monitor
