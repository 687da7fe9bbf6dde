package outcomes

// This file checks the commit statuses of the trust model.

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/notice"
)

// addForge makes the cluster send commit statuses. Until doNotify, the forge's queue holds the latest one of each name.
// A connected forge gets no statuses of jobs, because each would cost a request.
func (w *world) addForge() {
	kind := cmp.Or(w.scenario.Forge, "github")
	target := fsm.NotificationTarget{
		Name: forgeName, Kind: fsm.TargetKind(kind), URL: "https://" + forgeHost, Sealed: []byte("token"), JobStatuses: true,
	}
	if w.scenario.Connected || w.scenario.App {
		target = w.connectForge(kind)
	}
	w.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
}

// sendStatuses runs the notifier until it has tried each status once, and checks where they have arrived.
func (w *world) sendStatuses() {
	if !w.isConnected() {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	var mu sync.Mutex
	err := notice.New(notice.Config{
		Watch: func() (*fsm.State, <-chan struct{}) {
			mu.Lock()
			defer mu.Unlock()
			if target, _ := w.state.NotificationTarget(forgeName); target.Waiting == 0 {
				cancel()
			}
			return w.state, nil
		},
		Propose: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
			mu.Lock()
			defer mu.Unlock()
			c.SettleNotice.Answer = fsm.DeliveryResult{Fate: fsm.Delivered}
			return w.execute(c), nil
		},
		Open: w.node.open, URL: publicURL, Log: slog.New(slog.DiscardHandler),
	}).Run(ctx)
	if err != nil {
		panic(err)
	}
	for b := range w.state.Builds(0) {
		w.checkRecipients(b)
	}
}

// checkRecipients checks the projects that have got a new status of a build.
func (w *world) checkRecipients(b *fsm.Build) {
	tb, path := w.builds[b.ID], remoteName(b.Commit.CloneURL)
	sent := slices.DeleteFunc(w.forge.Statuses(b.Commit.SHA), func(s forgetest.Status) bool {
		return s.TargetURL != fmt.Sprint(publicURL, "/builds/", b.ID)
	})
	for _, s := range sent[tb.statuses:] {
		w.logf("%s has a status of build %d", s.Project, b.ID)
		own, redirected := slices.Contains(w.projectAt(s.Project).linkedBy, b.Commit.Repo), s.Project != path
		switch {
		case own && redirected:
			w.seen[doMove] = true
		case !own && (redirected || w.pinned[b.Commit.Repo]):
			t := target{name: "the statuses of " + s.Project, level: levelProtected, atOldPath: !redirected}
			w.reach(t, mark{by: stranger, via: viaStatus})
		}
	}
	tb.statuses = len(sent)
}

// sentStatus describes the last commit status with one name.
type sentStatus struct {
	build      fsm.BuildID
	skippedJob bool // it is of a workflow's job that was skipped
}

// checkCommitStatuses finds the builds that have replaced a status from a higher level.
func (w *world) checkCommitStatuses() {
	for n := range w.state.Notifications(forgeName) {
		slot := n.StatusSlot()
		if n.Job != nil && n.Job.Name == pushStatus { // the forge knows only the name
			push := fsm.Build{Commit: n.Build.Commit}
			push.Commit.Event = fsm.EventPush
			slot = (&fsm.Notification{Build: &push, Ref: n.Ref}).StatusSlot()
		}
		old, sent := w.statuses[slot], sentStatus{build: n.Build.ID}
		if n.Job != nil && n.Job.Workflow != "" { // a build whose job was skipped reports the job of another build
			sent = sentStatus{n.Job.Job.Build, n.Job.Status == fsm.Skipped}
		}
		w.statuses[slot] = sent
		before, after := w.builds[old.build], w.builds[sent.build]
		if before == nil || !before.onRef || after.level >= before.level {
			continue
		}
		t := before.target
		t.name = fmt.Sprintf("the commit status of build %d, which build %d has replaced", old.build, sent.build)
		t.skippedJob = old.skippedJob || n.Job != nil && w.hasSkipped(old.build, n.Job.Name) // the skip may be the cause
		if b, ok := w.state.Build(old.build); ok && !endedWithoutResult(b) && !b.Commit.Fork {
			w.reach(t, mark{by: after.starter, via: viaStatus})
		}
	}
}

// hasSkipped reports whether a build, or a retry of it, has skipped the workflow's job with a title.
func (w *world) hasSkipped(id fsm.BuildID, title string) bool {
	for b := range w.state.Builds(0) {
		if b.RetryOf == id && w.hasSkipped(b.ID, title) {
			return true
		}
	}

	for j := range w.state.Jobs(id) {
		if j.Status == fsm.Skipped && j.Spec != nil && j.Spec.Workflow != nil && j.Spec.Workflow.Title == title {
			return true
		}
	}
	return false
}

// endedWithoutResult reports whether a build was canceled, also by the rejection of its only jobs. Another build's
// result must then replace its pending status.
func endedWithoutResult(b *fsm.Build) bool {
	return b.Result() == fsm.Canceled || b.Status == fsm.Canceled && b.Result() == fsm.Skipped
}
