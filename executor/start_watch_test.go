package executor

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// busyEngine serves the events of an engine that starts containers until a given time.
type busyEngine struct{ until time.Time }

func (e busyEngine) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	since, err := strconv.ParseInt(r.URL.Query().Get("since"), 10, 64)
	if since <= e.until.Unix() {
		_, _ = response.WriteString(`{"Type":"container","Action":"start"}`)
	}
	return response.Result(), err
}

func withEngineBusyFor(t *testing.T, d time.Duration) *Docker {
	engine := &http.Client{Transport: busyEngine{time.Now().Add(d)}}
	api, err := client.New(client.WithHTTPClient(engine), client.WithAPIVersion(client.MaxAPIVersion))
	if err != nil {
		t.Fatal(err)
	}
	return &Docker{api: &engineclient.Conn{Client: api}, log: slog.New(slog.DiscardHandler)}
}

func TestBusyEngineGetsMoreTime(t *testing.T) {
	const startTakes = 4 * time.Minute

	for busyFor, want := range map[time.Duration]fsm.Status{startTakes: fsm.Passed, 2 * time.Minute: fsm.Errored} {
		synctest.Test(t, func(t *testing.T) {
			d, began := withEngineBusyFor(t, busyFor), time.Now()
			defer d.starts.Wait()

			run, err := d.watchStart(t.Context(), Task{Ref: fsm.AttemptRef{N: 1}}, func(_ context.Context, task Task) (Run, error) {
				defer task.watch.limit()()
				time.Sleep(startTakes)
				return finishedRun{fsm.Outcome{Status: fsm.Passed}}, nil
			})
			if err != nil {
				t.Fatal(err)
			}

			outcome, _ := run.Wait(t.Context())
			if held := time.Since(began); outcome.Status != want || held > busyFor+time.Minute {
				t.Errorf("busy for %s: %s after %s, want %s", busyFor, outcome.Status, held, want)
			}
		})
	}
}

func TestHungStartIsAbandoned(t *testing.T) {
	for _, c := range []struct{ probeFails, begun bool }{{true, false}, {true, true}, {false, false}, {false, true}} {
		synctest.Test(t, func(t *testing.T) {
			d, began := withEngineBusyFor(t, 0), time.Now()
			if c.probeFails {
				time.AfterFunc(engineGrace, func() { d.health.record(t.Context(), began, errEngineDown) })
			}

			afterOutage := Task{Ref: fsm.AttemptRef{N: 11}}
			afterOutage.Work.OutageTries = 10

			run, err := d.watchStart(t.Context(), afterOutage, func(_ context.Context, task Task) (Run, error) {
				if !c.probeFails {
					defer task.watch.limit()()
				}
				if c.begun && task.watch.allowBegin() != nil {
					t.Error("the job may not begin")
				}

				time.Sleep(time.Hour)
				if task.watch.allowBegin() == nil {
					t.Error("an abandoned job may begin")
				}
				return nil, errEngineDown
			})

			if held := time.Since(began); held > time.Minute {
				t.Errorf("%+v: the job was held for %s", c, held)
			}
			if safeToRepeat := run != nil || errors.As(err, new(setupError)); safeToRepeat == c.begun {
				t.Errorf("%+v: Start = %v, %v", c, run, err)
			}
			if !d.health.startFailed.Load() {
				t.Errorf("%+v: the next probe starts no container", c)
			}
			d.starts.Wait()
		})
	}
}
