package meter

import (
	"context"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// DockerMetrics measures calls to the Docker engine. The Docker client creates a trace span for each call.
// DockerMetrics turns these spans into metrics and does not export them.
type DockerMetrics struct {
	duration *prometheus.HistogramVec // by call and result
}

func newDockerMetrics() *DockerMetrics {
	return &DockerMetrics{duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "narwhal_docker_call_seconds", Buckets: longBuckets,
		Help: "Duration of Docker engine calls, by call and result. A wait call lasts as long as its container runs.",
	}, []string{"call", "result"})}
}

// Tracer returns the tracer provider to pass to the Docker client.
func (m *DockerMetrics) Tracer() trace.TracerProvider {
	return sdk.NewTracerProvider(sdk.WithSampler(sdk.AlwaysSample()), sdk.WithSpanProcessor(m))
}

// OnStart implements trace.SpanProcessor.
func (m *DockerMetrics) OnStart(context.Context, sdk.ReadWriteSpan) {}

// OnEnd implements trace.SpanProcessor.
func (m *DockerMetrics) OnEnd(s sdk.ReadOnlySpan) {
	result := "ok"
	if s.Status().Code == codes.Error {
		result = "error"
	}
	m.duration.WithLabelValues(callLabel(s.Name()), result).Observe(s.EndTime().Sub(s.StartTime()).Seconds())
}

// Shutdown implements trace.SpanProcessor.
func (m *DockerMetrics) Shutdown(context.Context) error { return nil }

// ForceFlush implements trace.SpanProcessor.
func (m *DockerMetrics) ForceFlush(context.Context) error { return nil }

// enginePath splits an engine API path into its collection and the rest, which may start with an object name.
var enginePath = lazyregexp.New(`^/(?:v[\d.]+/)?(\w+)(?:/(.*))?$`)

// callLabel reduces a method and path to a label without object names: "POST /v1.41/containers/3f…/start" becomes
// "POST containers/start". Image names can contain slashes, so it keeps only the first path element, and the last
// one if that is a known engine verb.
func callLabel(name string) string {
	method, path, _ := strings.Cut(name, " ")
	parts := enginePath.FindStringSubmatch(path)
	if parts == nil {
		return method
	}
	last := parts[2][strings.LastIndex(parts[2], "/")+1:]
	if verbs[last] {
		return method + " " + parts[1] + "/" + last
	}
	return method + " " + parts[1]
}

var verbs = map[string]bool{
	"create": true, "json": true, "start": true, "stop": true, "kill": true, "wait": true, "logs": true, "attach": true, "archive": true,
	"pause": true, "unpause": true, "prune": true, "connect": true, "disconnect": true, "exec": true, "stats": true, "push": true, "tag": true, "resize": true,
}
