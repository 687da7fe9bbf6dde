package meter

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Requests measures what the API answers.
type Requests struct {
	took *prometheus.HistogramVec // by route, method and code
	open prometheus.Gauge
}

func newRequests() *Requests {
	return &Requests{
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "narwhal_http_request_seconds", Buckets: quick,
			Help: "How long the API took to answer, by route, method and status code. Streams last as long as they are followed.",
		}, []string{"route", "method", "code"}),
		open: prometheus.NewGauge(prometheus.GaugeOpts{Name: "narwhal_http_requests_open", Help: "Requests that are being answered, streams among them."}),
	}
}

// Wrap measures what a handler answers. The route is the pattern that a mux has set in the
// request, so that there are as many as the API has, whatever is asked for.
func (q *Requests) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begin := time.Now()
		q.open.Inc()
		seen := &status{ResponseWriter: w, code: http.StatusOK}
		defer func() {
			q.open.Dec()
			route := r.Pattern // it is set by now
			if _, path, ok := strings.Cut(route, " "); ok {
				route = path
			}
			q.took.WithLabelValues(route, method(r.Method), strconv.Itoa(seen.code)).Observe(time.Since(begin).Seconds())
		}()
		next.ServeHTTP(seen, r)
	})
}

// method bounds the label: anybody can send any word.
func method(m string) string {
	switch m {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return m
	}
	return "other"
}

// status remembers what was answered.
type status struct {
	http.ResponseWriter
	code  int
	wrote bool
}

func (s *status) WriteHeader(code int) {
	if !s.wrote && code >= 200 { // what comes before is not the answer
		s.code, s.wrote = code, true
	}
	s.ResponseWriter.WriteHeader(code)
}

func (s *status) Write(p []byte) (int, error) {
	s.wrote = true
	return s.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController flush, set deadlines and take the connection over.
func (s *status) Unwrap() http.ResponseWriter { return s.ResponseWriter }
