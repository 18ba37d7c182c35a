package limits

import (
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// Prefix begins the name of each limit, also of those that only a newer proxy has.
const Prefix = "limit-"

// The limits.
const (
	Connections wire.Problem = Prefix + "connections"
	Handshakes  wire.Problem = Prefix + "handshakes"
	Queries     wire.Problem = Prefix + "queries"
	HelloMemory wire.Problem = Prefix + "hello-memory"
	HelloSize   wire.Problem = Prefix + "hello-size"
	HelloTime   wire.Problem = Prefix + "hello-time"

	Requests        wire.Problem = Prefix + "requests"
	RequestHeadSize wire.Problem = Prefix + "request-head-size"
	LargeHeads      wire.Problem = Prefix + "large-heads"
	RequestHeadTime wire.Problem = Prefix + "request-head-time"
	AnswerHeadSize  wire.Problem = Prefix + "answer-head-size"
	PathReadings    wire.Problem = Prefix + "path-readings"
	GreetingTime    wire.Problem = Prefix + "greeting-time"
	IdleTime        wire.Problem = Prefix + "idle-time"
)

// Limit describes what happens at a limit.
type Limit struct {
	Effect string // a sentence about several events
	Next   string // the operator's next step
	// Shared says that the limit refuses traffic because of other traffic.
	Shared bool
}

const findClient = "find the busiest client with: weir observe"

// All has every limit.
var All = map[wire.Problem]Limit{
	Connections: {"connections were reset because the proxy had too many", findClient, true},
	Handshakes: {"connections opened before their server had accepted, because too many handshakes were waiting",
		"find the server that does not answer with: weir observe", false},
	Queries:     {"DNS queries were dropped because too many were in progress", findClient, true},
	HelloMemory: {"TLS connections were refused because too many ClientHellos were incomplete", findClient, true},
	HelloSize:   {"TLS connections were refused because their ClientHello was too large", "find the client with: weir observe --type l7", false},
	HelloTime:   {"TLS connections were refused because their ClientHello came too late", "find the client with: weir observe --type l7", false},

	Requests:        {"HTTP requests were refused because too many were in progress", findClient, true},
	RequestHeadSize: {"HTTP requests were refused because their headers were too large", "send smaller headers, or remove the HTTP rules of the port", false},
	LargeHeads:      {"HTTP/2 requests with headers of more than 64 KiB were refused because too many connections had such headers", findClient, true},
	RequestHeadTime: {"HTTP connections were closed because the headers of a request came too late", "if the clients are your own, check their network", false},
	AnswerHeadSize:  {"HTTP answers were refused because their headers were too large", "send smaller headers, or remove the HTTP rules of the port", false},
	PathReadings:    {"HTTP requests were denied because servers can read their path in too many ways", "find the client with: weir observe --proto http", false},
	GreetingTime:    {"HTTP/2 connections were reset because their server stayed silent for a minute", "check the load of the servers under HTTP rules", false},
	IdleTime:        {"HTTP connections were closed after an hour without an allowed request", "none, if their clients reconnect", false},
}
