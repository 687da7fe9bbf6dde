package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// eventQueue is the test's queue on the narwhal.events exchange. It is durable, so that it loses nothing when the
// broker restarts.
const eventQueue = "e2e-ear"

// brokerEvent is a status transition or a node's metrics, as a consumer decodes it.
type brokerEvent struct {
	key, id string // routing key and MessageId

	Version int    `json:"v"`
	Cluster string `json:"cluster"`

	// Fields of a transition.
	Seq     uint64      `json:"seq"`
	At      time.Time   `json:"at"`
	Kind    string      `json:"kind"`
	Build   fsm.BuildID `json:"build"`
	Job     string      `json:"job"`
	Name    string      `json:"name"`
	Repo    string      `json:"repo"`
	SHA     string      `json:"sha"`
	Status  fsm.Status  `json:"status"`
	Attempt int         `json:"attempt"`

	Report *fsm.TestReport `json:"test_report"`

	// Fields of a metrics event. Name is then the node's name.
	Node    fsm.NodeID `json:"node"`
	CPU     *float64   `json:"cpu"`
	Memory  *int64     `json:"memory"`
	Running *int       `json:"running"`
}

func (e brokerEvent) isMetrics() bool { return e.CPU != nil }

// channel opens a channel on a new connection, which is closed when the test ends.
func (b *brokerCluster) channel(t *testing.T) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(b.url)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	return ch
}

// bindEventQueue binds eventQueue to all routing keys. Call it before any node starts.
func (b *brokerCluster) bindEventQueue(t *testing.T) {
	t.Helper()
	ch := b.channel(t)
	must(t, ch.ExchangeDeclare("narwhal.events", amqp.ExchangeTopic, true, false, false, false, nil))
	_, err := ch.QueueDeclare(eventQueue, true, false, false, false, nil)
	must(t, err)
	for _, key := range []string{"build.#", "job.#", "node.#"} {
		must(t, ch.QueueBind(eventQueue, key, "narwhal.events", false, nil))
	}
}

// consumeUntil appends events from the queue to b.events until done returns true.
func (b *brokerCluster) consumeUntil(t *testing.T, description string, done func() bool) {
	t.Helper()
	ch := b.channel(t)
	await(t, description, func(context.Context) (bool, error) {
		for {
			d, ok, err := ch.Get(eventQueue, true)
			if err != nil {
				return false, err
			}
			if !ok {
				return done(), fmt.Errorf("received %d events", len(b.events))
			}
			e := brokerEvent{key: d.RoutingKey, id: d.MessageId}
			if err := json.Unmarshal(d.Body, &e); err != nil {
				t.Fatalf("event %q: %v", d.Body, err)
			}
			b.events = append(b.events, e)
		}
	})
}

// allEnded returns a function that reports whether a terminal event was received for each of the builds.
func (b *brokerCluster) allEnded(builds []api.Build) func() bool {
	return func() bool {
		return !slices.ContainsFunc(builds, func(build api.Build) bool {
			return !slices.ContainsFunc(b.events,
				func(e brokerEvent) bool { return e.Kind == "build" && e.Build == build.ID && e.Status.Terminal() })
		})
	}
}

// transitions returns the statuses and routing keys received for one build or job, without duplicates.
func (b *brokerCluster) transitions(build fsm.BuildID, job string) (statuses []fsm.Status, keys []string) {
	var last uint64
	for _, e := range b.events {
		if !e.isMetrics() && e.Build == build && e.Job == job && e.Seq > last {
			last = e.Seq
			statuses, keys = append(statuses, e.Status), append(keys, e.key)
		}
	}
	return statuses, keys
}

func (b *brokerCluster) buildEvents(t *testing.T) {
	shas := b.commits(t, 1)
	b.mustPush(t, b.Nodes[1].API, shas[0])
	builds := b.awaitBuilt(t, shas)
	b.consumeUntil(t, "the build's terminal event", b.allEnded(builds))
	id := builds[0].ID
	jobStatuses := []fsm.Status{fsm.Queued, fsm.Assigned, fsm.Running, fsm.Passed}
	for jobID, want := range map[string][]fsm.Status{
		"":                      {fsm.Queued, fsm.Running, fsm.Passed},
		fmt.Sprintf("%d.0", id): jobStatuses,
		fmt.Sprintf("%d.1", id): jobStatuses,
	} {
		got, keys := b.transitions(id, jobID)
		if !slices.Equal(got, want) {
			t.Errorf("build %d, job %q: events = %s, want %s", id, jobID, got, want)
		}
		kind := "job"
		if jobID == "" {
			kind = "build"
		}
		for i, key := range keys {
			if want := kind + "." + forgeRepo + "." + string(got[i]); key != want {
				t.Errorf("routing key %q, want %q", key, want)
			}
		}
	}
	for _, e := range b.events {
		if e.Build != id {
			continue
		}
		if e.Version != 1 || e.Cluster == "" || e.id != e.Cluster+"-"+strconv.FormatUint(e.Seq, 10) ||
			e.SHA != shas[0] || e.Repo != forgeRepo || e.At.IsZero() {
			t.Errorf("event %+v", e)
		}
		if e.Job != "" && e.Status != fsm.Queued &&
			(e.Attempt != 1 || !slices.ContainsFunc(b.Nodes, func(n *testcluster.Node) bool { return n.ID == e.Node })) {
			t.Errorf("event of job %s, attempt %d on node %q", e.Job, e.Attempt, e.Node)
		}
	}
}

// testReportEvents checks the test reports in the events of a build with a failing test, and of its retry, in which
// that test passes.
func (b *brokerCluster) testReportEvents(t *testing.T) {
	fixed := filepath.Join(t.TempDir(), "money")
	sha := commit(t, b.repo, smallJob+`
steps:
  - command: |
      test -e `+fixed+` || wrong='<failure message="no money">at shop.go:7</failure>'
      echo '<testsuite name="shop"><testcase name="adds" time="0.1"/><testcase name="pays" time="1.5">'$wrong'</testcase></testsuite>' > report.xml
      test -z "$wrong"
artifacts: {when: always, reports: {junit: [report.xml]}}
`)
	defer commit(t, b.repo, b.file)
	c := anyNode(t, b.Cluster)
	report := func(created api.Build) fsm.TestReport {
		t.Helper()
		awaitEnd(t, c, created.ID)
		b.consumeUntil(t, "the build's terminal event", b.allEnded([]api.Build{created}))
		at := slices.IndexFunc(b.events, func(e brokerEvent) bool { return e.Build == created.ID && e.Report != nil })
		if at < 0 {
			t.Fatalf("no event of build %d has a test report", created.ID)
		}
		return *b.events[at].Report
	}
	created, err := c.CreateBuild(deadline(t, waitTimeout),
		api.NewBuild{Repo: forgeRepo, CloneURL: b.clone, SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
	must(t, err)
	if r := report(created); r.Passed != 1 || r.Failed != 1 || len(r.Failures) != 1 || r.Failures[0].Name != "pays" ||
		!strings.Contains(r.Failures[0].Text, "at shop.go:7") || len(r.Flaky) != 0 {
		t.Errorf("report with one failing test = %+v", r)
	}
	must(t, os.WriteFile(fixed, nil, 0o644))
	again, err := c.RetryBuild(deadline(t, waitTimeout), created.ID, client.NewKey())
	must(t, err)
	if r := report(again); r.Passed != 2 || r.Failed != 0 || len(r.Flaky) != 1 || r.Flaky[0].Name != "pays" ||
		r.Slowest[0].Name != "pays" {
		t.Errorf("report of the passing retry = %+v", r)
	}
}

func (b *brokerCluster) nodeMetrics(t *testing.T) {
	metricsOf := func(name string) *brokerEvent {
		for i := range b.events {
			if e := &b.events[i]; e.isMetrics() && e.key == "node."+name+".metrics" {
				return e
			}
		}
		return nil
	}
	b.consumeUntil(t, "metrics from every node",
		func() bool { return metricsOf("n1") != nil && metricsOf("n2") != nil && metricsOf("n3") != nil })
	for _, n := range b.Nodes {
		e := metricsOf(n.Name)
		if e.Node != n.ID || e.Name != n.Name || *e.CPU < 0 || *e.CPU > 1 || e.Memory == nil || *e.Memory <= 0 ||
			e.Running == nil || *e.Running < 0 || e.At.IsZero() {
			t.Errorf("metrics of %s: %+v", n.Name, e)
		}
	}
}

// eventOrder checks all events that were published across the broker's restart and two leader crashes. There must be
// no gap and no reordering; only duplicates are allowed.
func (b *brokerCluster) eventOrder(t *testing.T) {
	shas := b.commits(t, 1)
	b.mustPush(t, b.Nodes[0].API, shas[0])
	b.consumeUntil(t, "the last build's terminal event", b.allEnded(b.awaitBuilt(t, shas)))
	var last uint64
	repeats := 0
	terminal := map[string]fsm.Status{}
	for _, e := range b.events {
		switch {
		case e.isMetrics():
			continue
		case e.Seq <= last:
			repeats++
			continue
		case e.Seq != last+1:
			t.Fatalf("event %d followed event %d", e.Seq, last)
		}
		last = e.Seq
		key := fmt.Sprintf("%s %d %s", e.Kind, e.Build, e.Job)
		if end, ok := terminal[key]; ok {
			t.Errorf("%s ended as %s, but a later event reports %s", key, end, e.Status)
		}
		if e.Status.Terminal() {
			terminal[key] = e.Status
		}
	}
	all, err := anyNode(t, b.Cluster).Builds(deadline(t, waitTimeout), client.Filter{Limit: 200})
	must(t, err)
	for _, build := range all.Builds {
		if got := terminal[fmt.Sprintf("build %d ", build.ID)]; got != build.Status {
			t.Errorf("build %d is %s, but its terminal event reports %q", build.ID, build.Status, got)
		}
	}
	t.Logf("%d events for %d builds, %d duplicates", last, len(all.Builds), repeats)
}
