package trace

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"

	"github.com/codepr/narwhal/fsm"
)

const (
	maxQueued   = 1000 // further items are dropped and logged
	sendTimeout = 10 * time.Second
)

// Config configures an Exporter.
type Config struct {
	// Endpoint is the collector's URL, such as "http://collector:4318". If it has no path, /v1/traces is used.
	// Headers, for example for a token, are read from the environment as specified by OTLP.
	Endpoint string
	Cluster  Cluster
	Node     string // node name
	Version  string
	URL      string // base URL of the web UI
}

// Validate returns an error if the endpoint is invalid.
func (c Config) Validate() error {
	u, err := url.Parse(c.Endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("want a URL such as http://collector:4318")
	}
	return nil
}

// Exporter sends the spans of finished builds and their notifications to a collector.
type Exporter struct {
	cfg   Config
	log   *slog.Logger
	queue chan queueItem
}

// queueItem is a pending part of a build's trace.
type queueItem struct {
	build fsm.BuildID
	emit  func(context.Context, *spanBuilder)
}

// New returns an Exporter. Call Run to start it.
func New(cfg Config, log *slog.Logger) (*Exporter, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("trace endpoint %q: %w", cfg.Endpoint, err)
	}
	return &Exporter{cfg: cfg, log: log, queue: make(chan queueItem, maxQueued)}, nil
}

// Ended queues the trace of a build that has just ended in state s. It never blocks.
func (e *Exporter) Ended(s *fsm.State, b *fsm.Build) {
	e.enqueue(queueItem{b.ID, func(ctx context.Context, builder *spanBuilder) { builder.build(ctx, s, b) }})
}

// Posted queues a span for one delivery of a notification. It never blocks.
func (e *Exporter) Posted(target *fsm.NotificationTarget, n *fsm.Notification, from, to time.Time, result fsm.DeliveryResult) {
	e.enqueue(queueItem{n.Build.ID, func(ctx context.Context, builder *spanBuilder) {
		builder.notification(ctx, target, n, from, to, result)
	}})
}

func (e *Exporter) enqueue(item queueItem) {
	select {
	case e.queue <- item:
	default:
		e.log.Warn("trace queue is full; dropping part of a build's trace", "build", item.build)
	}
}

// Run exports spans until ctx is done, and then spends a few seconds flushing the queue.
func (e *Exporter) Run(ctx context.Context) error {
	target := e.cfg.Endpoint
	if u, err := url.Parse(target); err == nil && (u.Path == "" || u.Path == "/") {
		target = u.JoinPath("v1", "traces").String()
	}
	client, err := otlptracehttp.New(context.WithoutCancel(ctx), otlptracehttp.WithEndpointURL(target),
		otlptracehttp.WithTimeout(sendTimeout))
	if err != nil {
		return fmt.Errorf("create OTLP exporter: %w", err)
	}
	sender := &loggingExporter{SpanExporter: client, log: e.log}
	provider := sdk.NewTracerProvider(sdk.WithBatcher(sender, sdk.WithBatchTimeout(time.Second),
		sdk.WithMaxQueueSize(64<<10), sdk.WithBlocking()),
		sdk.WithIDGenerator(contextIDGenerator{}), sdk.WithSampler(sdk.AlwaysSample()), sdk.WithResource(resource.NewSchemaless(
			semconv.ServiceName("narwhal"), semconv.ServiceVersion(e.cfg.Version), semconv.ServiceInstanceID(e.cfg.Node),
			semconv.ServiceNamespace(string(e.cfg.Cluster)))))
	tracer := provider.Tracer("github.com/codepr/narwhal/trace")
	send := func(item queueItem) {
		item.emit(context.WithoutCancel(ctx), &spanBuilder{cluster: e.cfg.Cluster, url: e.cfg.URL, tracer: tracer, trace: e.cfg.Cluster.Trace(item.build)})
	}
	for ctx.Err() == nil {
		select {
		case item := <-e.queue:
			send(item)
		case <-ctx.Done():
		}
	}
	for len(e.queue) > 0 {
		send(<-e.queue)
	}
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendTimeout/2)
	defer cancel()
	if err := provider.Shutdown(shutdownCtx); err != nil {
		e.log.Warn("cannot flush the remaining traces", "error", err)
	}
	return nil
}

// loggingExporter logs once when exports start failing and once when they recover. The SDK would report every
// failure to a process-wide handler.
type loggingExporter struct {
	sdk.SpanExporter
	log *slog.Logger

	mu     sync.Mutex
	failed bool
}

// ExportSpans implements trace.SpanExporter.
func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := e.SpanExporter.ExportSpans(ctx, spans)
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case err != nil && !e.failed:
		e.log.Warn("cannot export traces; they are dropped until the collector responds", "error", err)
	case err == nil && e.failed:
		e.log.Info("trace export recovered")
	}
	e.failed = err != nil
	return nil
}
