package wire

// LimitPrefix begins the name of each limit, also of those that only a newer proxy has.
const LimitPrefix = "limit-"

// The limits.
const (
	LimitConnections Problem = LimitPrefix + "connections"
	LimitHandshakes  Problem = LimitPrefix + "handshakes"
	LimitQueries     Problem = LimitPrefix + "queries"
	LimitHelloMemory Problem = LimitPrefix + "hello-memory"
	LimitHelloSize   Problem = LimitPrefix + "hello-size"
	LimitHelloTime   Problem = LimitPrefix + "hello-time"

	LimitRequests        Problem = LimitPrefix + "requests"
	LimitRequestHeadSize Problem = LimitPrefix + "request-head-size"
	LimitLargeHeads      Problem = LimitPrefix + "large-heads"
	LimitRequestHeadTime Problem = LimitPrefix + "request-head-time"
	LimitAnswerHeadSize  Problem = LimitPrefix + "answer-head-size"
	LimitPathReadings    Problem = LimitPrefix + "path-readings"
	LimitGreetingTime    Problem = LimitPrefix + "greeting-time"
	LimitIdleTime        Problem = LimitPrefix + "idle-time"
)

// Limit describes what happens at a limit.
type Limit struct {
	Effect string // a sentence about several events
	Next   string // the operator's next step
	// Shared says that the limit refuses traffic because of other traffic.
	Shared bool
}

const findClient = "find the busiest client with: weir observe"

// Limits has every limit.
var Limits = map[Problem]Limit{
	LimitConnections: {"connections were reset because the proxy had too many", findClient, true},
	LimitHandshakes: {"connections opened before their server had accepted, because too many handshakes were waiting",
		"find the server that does not answer with: weir observe", false},
	LimitQueries:     {"DNS queries were dropped because too many were in progress", findClient, true},
	LimitHelloMemory: {"TLS connections were refused because too many ClientHellos were incomplete", findClient, true},
	LimitHelloSize:   {"TLS connections were refused because their ClientHello was too large", "find the client with: weir observe --type l7", false},
	LimitHelloTime:   {"TLS connections were refused because their ClientHello came too late", "find the client with: weir observe --type l7", false},

	LimitRequests:        {"HTTP requests were refused because too many were in progress", findClient, true},
	LimitRequestHeadSize: {"HTTP requests were refused because their headers were too large", "send smaller headers, or remove the HTTP rules of the port", false},
	LimitLargeHeads:      {"HTTP/2 requests with headers of more than 64 KiB were refused because too many connections had such headers", findClient, true},
	LimitRequestHeadTime: {"HTTP connections were closed because the headers of a request came too late", "if the clients are your own, check their network", false},
	LimitAnswerHeadSize:  {"HTTP answers were refused because their headers were too large", "send smaller headers, or remove the HTTP rules of the port", false},
	LimitPathReadings:    {"HTTP requests were denied because servers can read their path in too many ways", "find the client with: weir observe --proto http", false},
	LimitGreetingTime:    {"HTTP/2 connections were reset because their server stayed silent for a minute", "check the load of the servers under HTTP rules", false},
	LimitIdleTime:        {"HTTP connections were closed after an hour without an allowed request", "none, if their clients reconnect", false},
}
