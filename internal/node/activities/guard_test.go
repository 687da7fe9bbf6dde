package activities

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/pipeline"
)

// recorder is a Proposer that records the commits of each call.
type recorder struct{ calls [][]fsm.Commit }

func (r *recorder) Propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	_, err := r.ProposeBatch(ctx, []fsm.Command{c})
	return fsm.Result{}, err
}

func (r *recorder) ProposeBatch(_ context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	var commits []fsm.Commit
	for _, c := range commands {
		commits = append(commits, c.AddBuild.Commit)
	}
	r.calls = append(r.calls, commits)
	return make([]fsm.Result, len(commands)), nil
}

func pushTo(fake *forgetest.Forge) fsm.Command {
	c := fsm.Commit{Repo: "acme/api", CloneURL: fake.URL + "/acme/api.git", SHA: "a", Ref: "refs/heads/main", Event: fsm.EventPush}
	return fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}
}

func commentAt(fake *forgetest.Forge, sender, author string) fsm.Command {
	cmd := pushTo(fake)
	c := &cmd.AddBuild.Commit
	c.SHA, c.Ref, c.Event, c.Action = "", "", activity.IssueComment, activity.Edited
	c.Pusher, c.Activity = sender, &activity.Activity{ID: "1", Author: author, Writer: true}
	return cmd
}

// newGuard returns the Guard of a cluster whose repository asks for comments, and is at a connected forge.
func newGuard(t *testing.T, kind string) (Guard, *forgetest.Forge, *recorder) {
	fake := (&forgetest.Forge{Kind: kind, Token: "token", Projects: []string{"acme/api"}}).Start(t)
	for i, u := range [][2]string{{"ann-writes", "write"}, {"ann", "read"}} {
		fake.AddUser(forgetest.User{ID: int64(i + 2), Login: u[0], Token: u[0], Repos: map[string]string{"acme/api": u[1]}})
	}
	s := fsm.New()
	apply := func(commands ...fsm.Command) {
		var results []fsm.Result
		if s, results = fsm.Apply(s, s.Index()+1, 1, commands); slices.ContainsFunc(results, func(r fsm.Result) bool { return r.Err != nil }) {
			t.Fatalf("results: %+v", results)
		}
	}
	apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n", Name: "n", Incarnation: 1}}},
		fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
			Name: fsm.ForgeTargetName(fake.URL[len("http://"):]), Kind: fsm.TargetKind(kind), URL: fake.URL + fake.Path(),
			Sealed: []byte("s"), Connection: &fsm.ForgeConnection{WebURL: fake.URL, Account: "ci", AppID: map[string]int64{"github": 1}[kind]},
		}}},
		pushTo(fake), fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: 1}, N: 1, Node: "n", Incarnation: 1}})
	plan, _ := s.Job(fsm.JobID{Build: 1})
	apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan.Ref(plan.Attempts[0]), Outcome: fsm.Outcome{
		Status: fsm.Passed, NoPipeline: true, Plan: &pipeline.Pipeline{Subscriptions: activity.Subscriptions{{Event: activity.IssueComment}}},
	}}})
	client := func(c *fsm.ForgeCredentials) (forge.Client, error) {
		return forge.New(forge.Config{Kind: c.Kind, APIURL: c.URL, Secret: fake.Token})
	}
	log := new(recorder)
	return Guard{State: func() *fsm.State { return s }, Client: client, Log: log, Pushes: log}, fake, log
}

func TestOnlyTheForgeConfirmsAWriter(t *testing.T) {
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		g, fake, log := newGuard(t, kind)
		check := func(sender, author string, writer, unconfirmed bool) {
			t.Helper()
			if r, err := g.Propose(t.Context(), commentAt(fake, sender, author)); err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}
			if a := log.calls[len(log.calls)-1][0].Activity; a.Writer != writer || (a.Unconfirmed != "") != unconfirmed {
				t.Errorf("%s: %q edits a comment of %q: %+v", kind, sender, author, a)
			}
		}
		check("ann-writes", "ann-writes", true, false)
		check("ann-writes", "ann", false, false)
		check("ann", "ann-writes", false, false)
		check("unknown", "", false, false)
		check("", "", false, false)
		fake.Override(func(w http.ResponseWriter) { w.WriteHeader(http.StatusBadGateway) })
		check("ann-writes", "", false, true)
	}
}

func TestEventOfTheAppIsIgnored(t *testing.T) {
	g, fake, log := newGuard(t, "github")
	if r, _ := g.Propose(t.Context(), commentAt(fake, "ci[bot]", "")); !errors.Is(r.Err, activity.ErrIgnored) || len(log.calls) > 0 {
		t.Errorf("got %v, and proposed %+v", r.Err, log.calls)
	}
}

func TestBatchEndsAtAnActivity(t *testing.T) {
	g, fake, log := newGuard(t, "gitea")
	rest := []fsm.Command{pushTo(fake), pushTo(fake), commentAt(fake, "ann", ""), pushTo(fake)}
	for len(rest) > 0 {
		results, err := g.ProposeBatch(t.Context(), rest)
		if err != nil || len(results) == 0 {
			t.Fatal(results, err)
		}
		rest = rest[len(results):]
	}
	if len(log.calls) != 3 || len(log.calls[0]) != 2 || log.calls[1][0].Activity.Writer {
		t.Errorf("proposed %+v", log.calls)
	}
}
