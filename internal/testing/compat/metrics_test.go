package compat

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	// dockerMetric is the only metric of the releases that a build with the process executor
	// leaves without a sample. The probe provides it.
	dockerMetric = "narwhal_docker_call_seconds"

	// lastBuildMetric is the last metric that a node updates when a build ends.
	lastBuildMetric = "narwhal_build_duration_seconds"

	// poolMetric appears when the leader has stored its pools, which can be after the first build.
	poolMetric = "narwhal_pool_machines"
)

// metricSet has metric families by name.
type metricSet map[string]metric

type metric struct {
	kind   string
	labels []string
}

func TestMetrics(t *testing.T) { forEachRelease(t, guardMetrics) }

func guardMetrics(t *testing.T, released *version) {
	old, own := allMetrics(t, released), 0
	for name := range old {
		if strings.HasPrefix(name, "narwhal_") {
			own++
		}
	}
	released.requireCount(t, "narwhal_ metrics", own)
	released.reportBreaks(t, compareMetrics(old, allMetrics(t, current)),
		"Dashboards and alerts use these. Keep the old metric and add a new one beside it.")
}

func allMetrics(t *testing.T, v *version) metricSet {
	t.Helper()
	all := maps.Clone(get(t, v.sample).metrics)
	probed, err := parseMetrics(get(t, v.probe).Metrics)
	must(t, err)
	if m, ok := probed[dockerMetric]; ok {
		all[dockerMetric] = m
	}
	return all
}

// scrapeAfterBuild returns a node's metrics once they include a finished build and its pools, if any. They are
// updated asynchronously. If a metric never appears, the comparison reports it as removed.
func scrapeAfterBuild(ctx context.Context, n *node, hasPools bool) (metrics metricSet, err error) {
	wait, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	_ = testcluster.Await(wait, lastBuildMetric, func(context.Context) (bool, error) {
		metrics, err = scrape(ctx, n)
		_, found := metrics[lastBuildMetric]
		if found && hasPools {
			_, found = metrics[poolMetric]
		}
		return found || err != nil, nil
	})
	if err != nil {
		return nil, err
	}
	return scrape(ctx, n) // a scrape is not atomic: the previous one may have missed earlier updates
}

func scrape(ctx context.Context, n *node) (metricSet, error) {
	text, err := n.fetch(ctx, "/metrics")
	if err != nil {
		return nil, err
	}
	return parseMetrics(string(text))
}

func parseMetrics(text string) (metricSet, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("parse metrics: %w", err)
	}
	metrics := metricSet{}
	for name, family := range families {
		m := metric{kind: strings.ToLower(family.GetType().String())}
		for _, label := range family.GetMetric()[0].GetLabel() {
			m.labels = append(m.labels, label.GetName())
		}
		slices.Sort(m.labels)
		metrics[name] = m
	}
	return metrics, nil
}

// compareMetrics also reports an added label, which splits the series that existing queries select.
func compareMetrics(old, updated metricSet) (breaks []string) {
	for name, before := range old {
		switch after, ok := updated[name]; {
		case !ok:
			breaks = append(breaks, name+": metric removed")
		case before.kind != after.kind:
			breaks = append(breaks, fmt.Sprintf("%s: type changed from %s to %s", name, before.kind, after.kind))
		case !slices.Equal(before.labels, after.labels):
			breaks = append(breaks, fmt.Sprintf("%s: labels changed from %v to %v", name, before.labels, after.labels))
		}
	}
	return breaks
}

func TestMetricsDetectsBreaks(t *testing.T) {
	t.Parallel()
	released := releases[0]
	text := get(t, released.probe).Metrics
	old, err := parseMetrics(text)
	must(t, err)
	broken, err := parseMetrics(strings.NewReplacer(
		"narwhal_is_leader", "narwhal_leader",
		"narwhal_has_leader gauge", "narwhal_has_leader counter",
		"call=", "operation=",
	).Replace(text))
	must(t, err)
	wantBreaks(t, compareMetrics(old, broken),
		"narwhal_is_leader: metric removed",
		"narwhal_has_leader: type changed from gauge to counter",
		"narwhal_docker_call_seconds: labels changed from [call result] to [operation result]",
	)
}
