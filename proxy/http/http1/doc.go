// Package http1 checks HTTP/1 messages without taking them apart, so that a proxy can forward the
// bytes that it has judged. Libraries parse into their own form, which loses the case and order
// of headers, the reason phrase and the borders of chunks.
//
// HeadLength finds the end of a head. ParseRequest and ParseResponse check it and return the
// framing. A Body finds the end of the message in the bytes that follow.
//
// # Neighbours
//
// proxy/http reads and writes the connections.
//
// # Rules
//
// A request whose end two servers could see in different places is refused (RFC 9112). An answer
// is checked only as far as its end must be found. No error quotes the message. The fuzz targets
// compare all results with those of net/http.
package http1
