package transport

import "net/http"

// Batched joins the writes of a handler that flushes after each message. Its first flush, which
// sends the header, takes place at once.
func Batched(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		joined := &response{ResponseWriter: w}
		defer joined.end()
		h.ServeHTTP(joined, r)
	})
}

type response struct {
	http.ResponseWriter
	batch *BatchWriter // nil before the first flush
}

func (r *response) Write(data []byte) (int, error) {
	if r.batch == nil {
		return r.ResponseWriter.Write(data)
	}
	return r.batch.Write(data)
}

func (r *response) Flush() {
	if r.batch == nil {
		_ = http.NewResponseController(r.ResponseWriter).Flush() // the next write fails too
		r.batch = NewBatchWriter(flushing{r.ResponseWriter})
	}
}

func (r *response) end() {
	if r.batch != nil {
		_ = r.batch.Flush() // the client may have left
	}
}

type flushing struct{ w http.ResponseWriter }

func (f flushing) Write(data []byte) (int, error) {
	n, err := f.w.Write(data)
	if err == nil {
		err = http.NewResponseController(f.w).Flush()
	}
	return n, err
}
