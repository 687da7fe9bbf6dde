package meter

import (
	"context"
	"regexp"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// Calls measures the calls to the Docker engine. Its client traces each by itself; what
// it says here becomes a figure and goes no further.
type DockerMetrics struct {
	duration *prometheus.HistogramVec // by call and result
}

func newDockerMetrics() *DockerMetrics {
	return &DockerMetrics{duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "narwhal_docker_call_seconds", Buckets: longBuckets,
		Help: "How long calls to the Docker engine took, by call and whether it was answered without an error. A wait for a container's end lasts as long as that runs.",
	}, []string{"call", "result"})}
}

// Tracer is what the engine's client is to be given.
func (c *DockerMetrics) Tracer() trace.TracerProvider {
	return sdk.NewTracerProvider(sdk.WithSampler(sdk.AlwaysSample()), sdk.WithSpanProcessor(c))
}

// OnStart implements trace.SpanProcessor.
func (c *DockerMetrics) OnStart(context.Context, sdk.ReadWriteSpan) {}

// OnEnd implements trace.SpanProcessor.
func (c *DockerMetrics) OnEnd(s sdk.ReadOnlySpan) {
	result := "ok"
	if s.Status().Code == codes.Error {
		result = "error"
	}
	c.duration.WithLabelValues(callLabel(s.Name()), result).Observe(s.EndTime().Sub(s.StartTime()).Seconds())
}

// Shutdown implements trace.SpanProcessor.
func (c *DockerMetrics) Shutdown(context.Context) error { return nil }

// ForceFlush implements trace.SpanProcessor.
func (c *DockerMetrics) ForceFlush(context.Context) error { return nil }

// kinds are the engine's collections whose next part of the path is a name.
var enginePath = regexp.MustCompile(`^/(?:v[\d.]+/)?(\w+)(?:/(.*))?$`)

// call names a call by its method and path, without what it is about:
// "POST /v1.41/containers/3f…/start" is "POST containers/start". Images have names with
// slashes in them, so of a path only its first and last part are kept, and the last only
// where it is a verb of the engine's.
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
