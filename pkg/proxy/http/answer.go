package http

import (
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"
)

var buffers = sync.Pool{New: func() any { return new([32 << 10]byte) }}

// grpcStatus maps the proxy's own answers to PERMISSION_DENIED and UNAVAILABLE.
var grpcStatus = map[int]string{http.StatusForbidden: "7", http.StatusServiceUnavailable: "14"}

// refuse answers in the place of the server.
func refuse(w http.ResponseWriter, r *http.Request, status int, text string) {
	h := w.Header()
	h.Set("Server", "weir-proxy")
	if r.ProtoMajor == 1 && (r.ContentLength != 0 || status != http.StatusForbidden) {
		h.Set("Connection", "close")
		// net/http reads the rest of the upload, which may never come.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
	}
	if code := grpcStatus[status]; code != "" && r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		h.Set("Content-Type", "application/grpc")
		h.Set("Grpc-Status", code)
		h.Set("Grpc-Message", text)
		return
	}
	http.Error(w, text, status)
}

// relay passes an answer to the client, each part as soon as it arrives.
func relay(w http.ResponseWriter, answer *http.Response) {
	h := w.Header()
	h["Content-Type"], h["Date"] = nil, nil // otherwise net/http invents them
	dropHopHeaders(answer.Header)
	maps.Copy(h, answer.Header)
	w.WriteHeader(answer.StatusCode)
	flusher := w.(http.Flusher)
	if answer.ContentLength < 0 { // a stream, whose first bytes may be far away
		flusher.Flush()
	}
	buffer := buffers.Get().(*[32 << 10]byte)
	for {
		n, err := answer.Body.Read(buffer[:])
		if n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				panic(http.ErrAbortHandler) // HTTP/2 may still read the buffer, so it is not reused
			}
		}
		if err == io.EOF {
			break
		}
		flusher.Flush()
		if err != nil {
			panic(http.ErrAbortHandler) // the client must see that the answer is incomplete
		}
	}
	if answer.ProtoMajor == 1 && answer.ContentLength > 0 {
		flusher.Flush() // the client need not wait for the clean-up
	}
	buffers.Put(buffer)
	for name, values := range answer.Trailer {
		h[http.TrailerPrefix+name] = values
	}
}

// tunnel completes a WebSocket handshake, and copies bytes until both sides have finished.
func tunnel(w http.ResponseWriter, h http.Header, server io.ReadWriteCloser) {
	client, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer client.Close()
	buffered.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	h.Write(buffered)
	buffered.WriteString("\r\n")
	if buffered.Flush() != nil {
		return
	}
	pipe := func(to io.Writer, from io.Reader) {
		_, err := io.Copy(to, from)
		if half, ok := to.(interface{ CloseWrite() error }); err != nil || !ok || half.CloseWrite() != nil {
			client.Close()
			server.Close()
		}
	}
	var both sync.WaitGroup
	both.Go(func() { pipe(server, buffered.Reader) })
	pipe(client, server)
	both.Wait()
}
