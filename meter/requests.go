package meter

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Requests measures API requests.
type Requests struct {
	duration *prometheus.HistogramVec // by route, method and code
	inFlight prometheus.Gauge
}

func newRequests() *Requests {
	return &Requests{
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "narwhal_http_request_seconds", Buckets: shortBuckets,
			Help: "Duration of API requests, by route, method and status code. A stream lasts as long as the client follows it.",
		}, []string{"route", "method", "code"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{Name: "narwhal_http_requests_open",
			Help: "API requests in progress, including streams."}),
	}
}

// Wrap measures the requests served by next. The route label is the pattern that the mux matched, so clients cannot
// increase its cardinality.
func (m *Requests) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begin := time.Now()
		m.inFlight.Inc()
		recorder := &statusRecorder{ResponseWriter: w, code: http.StatusOK}
		defer func() {
			m.inFlight.Dec()
			route := r.Pattern // set by the mux during ServeHTTP
			if _, path, ok := strings.Cut(route, " "); ok {
				route = path
			}
			m.duration.WithLabelValues(route, methodLabel(r.Method), strconv.Itoa(recorder.code)).Observe(time.Since(begin).Seconds())
		}()
		next.ServeHTTP(recorder, r)
	})
}

// methodLabel bounds the label's cardinality, because a client can send any method.
func methodLabel(m string) string {
	switch m {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return m
	}
	return "other"
}

// statusRecorder records a response's status code.
type statusRecorder struct {
	http.ResponseWriter
	code  int
	wrote bool
}

func (s *statusRecorder) WriteHeader(code int) {
	if !s.wrote && code >= 200 { // ignore 1xx responses
		s.code, s.wrote = code, true
	}
	s.ResponseWriter.WriteHeader(code)
}

func (s *statusRecorder) Write(p []byte) (int, error) {
	s.wrote = true
	return s.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController flush, set deadlines and hijack the connection.
func (s *statusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }
