package notice

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/replica"
)

// testTimeout is far longer than any step should take.
const testTimeout = time.Minute

// world is a single-node replicated log for testing a Notifier.
type world struct {
	t *testing.T
	*replica.Replica
	mu     sync.Mutex
	index  uint64
	posted []string // calls of Config.Posted
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, Replica: replica.New()}
	w.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return w
}

func (w *world) Propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c.At = time.Now().UTC()
	data, err := fsm.EncodeCommand(c)
	if err != nil {
		return fsm.Result{}, err
	}
	entry, err := fsm.JoinEntry([][]byte{data})
	if err != nil {
		return fsm.Result{}, err
	}
	w.index++
	out, err := w.Apply(w.index, 1, entry)
	if err != nil {
		return fsm.Result{}, err
	}
	result := out.([]fsm.Result)[0]
	return result, result.Err
}

func (w *world) must(c fsm.Command) fsm.Result {
	w.t.Helper()
	result, err := w.Propose(w.t.Context(), c)
	if err != nil {
		w.t.Fatal(err)
	}
	return result
}

// notifier returns a Notifier with fake encryption: an encrypted secret is "name=secret".
func (w *world) notifier() *Notifier {
	return New(Config{
		Watch: w.Watch, Propose: w.Propose, URL: "http://narwhal.example.com", Cluster: "c1", Series: "c1-2",
		Log: slog.New(slog.DiscardHandler),
		Open: func(name string, sealed []byte) (string, error) {
			secret, ok := strings.CutPrefix(string(sealed), name+"=")
			if !ok {
				return "", fmt.Errorf("the secret was not encrypted for %q", name)
			}
			return secret, nil
		},
		Posted: func(l *fsm.NotificationTarget, n *fsm.Notification, from, to time.Time, answer fsm.DeliveryResult) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if to.Before(from) {
				w.t.Errorf("request ended at %s, before its start at %s", to, from)
			}
			w.posted = append(w.posted, fmt.Sprint(l.Kind, " ", n.Build.Status, " ", answer.Fate))
		},
	})
}

// startNotifier runs a Notifier until stop is called or the test ends.
func (w *world) startNotifier() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := w.notifier().Run(ctx); err != nil {
			w.t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	w.t.Cleanup(stop)
	return stop
}

// setTarget stores a notification target with its secret.
func (w *world) setTarget(l fsm.NotificationTarget, secret string) {
	w.t.Helper()
	l.Sealed = []byte(l.SealedFor() + "=" + secret)
	w.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: l}})
}

// waitFor blocks until the state satisfies cond.
func (w *world) waitFor(what string, cond func(*fsm.State) bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), testTimeout)
	defer cancel()
	for {
		s, changed := w.Watch()
		if cond(s) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			for l := range s.NotificationTargets() {
				w.t.Logf("%+v, last %+v", l, l.Last)
			}
			w.t.Fatalf("waiting until %s: timed out after %s", what, testTimeout)
		}
	}
}

// waitForDelivery blocks until no notifications are pending.
func (w *world) waitForDelivery() {
	w.t.Helper()
	w.waitFor("all notifications are delivered", func(s *fsm.State) bool {
		for l := range s.NotificationTargets() {
			if l.Waiting > 0 {
				return false
			}
		}
		return true
	})
}

// push adds a build, and a node n1 that can run it.
func (w *world) push(clone, sha string) fsm.BuildID {
	w.t.Helper()
	w.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1}}})
	c := fsm.Commit{Repo: "acme/api", CloneURL: clone, SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush}
	return w.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
}

// run assigns a build's plan job.
func (w *world) run(b fsm.BuildID) {
	w.t.Helper()
	w.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: b}, N: 1, Node: "n1", Incarnation: 1}})
}

// finish ends a build's assigned plan job.
func (w *world) finish(b fsm.BuildID, o fsm.Outcome) {
	w.t.Helper()
	j, _ := w.State().Job(fsm.JobID{Build: b})
	a, _ := j.Current()
	w.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: o}})
}

var broken = fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig,
	Message: "narwhal.yml:3:1: unknown key \"step\": did you mean \"steps\"?\nnarwhal.yml:9:1: " + strings.Repeat("ü", 300)}

const sha = "5f0c1d2e3b4a59687786a5b4c3d2e1f001122334"

// startForge starts a fake forge with the project acme/api and adds it as a target.
func (w *world) startForge(kind, token string) (f *forgetest.Forge, clone string) {
	w.t.Helper()
	f = &forgetest.Forge{Kind: kind, Token: "right", Projects: []string{"acme/api"}}
	server := httptest.NewServer(f)
	w.t.Cleanup(server.Close)
	w.setTarget(w.forgeTarget(f, server.URL), token)
	return f, server.URL + "/acme/api.git"
}

func (w *world) forgeTarget(f *forgetest.Forge, url string) fsm.NotificationTarget {
	return fsm.NotificationTarget{Name: fsm.ForgeTargetName(strings.TrimPrefix(url, "http://")),
		Kind: fsm.TargetKind(f.Kind), URL: url + f.Path()}
}

func failing(status int, header ...string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
	}
}
