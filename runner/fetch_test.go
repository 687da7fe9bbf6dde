package runner

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

type accessDenied struct{}

func (accessDenied) Error() string   { return "access denied" }
func (accessDenied) Permanent() bool { return true }

// refreshingCheckout fails the fetch of each build with that build's error.
type refreshingCheckout struct {
	*fakeCheckout
	errs      map[fsm.BuildID]error
	refreshed chan fsm.BuildID
}

func (c refreshingCheckout) EnsureFor(_ context.Context, _ fsm.Commit, build fsm.BuildID) error {
	return c.errs[build]
}

func (c refreshingCheckout) Refresh(_ context.Context, _ fsm.Commit, build fsm.BuildID) error {
	c.refreshed <- build
	return errors.New("the server is down")
}

func TestOnlyThePlanOfAPullRequestRefreshesRefs(t *testing.T) {
	n := newTestNode(t)
	n.checkout.content = map[string]string{"narwhal.yml": "steps: [{command: make}]"}
	refreshed := make(chan fsm.BuildID, 2)
	n.adjust = func(c *Config) { c.Checkout = refreshingCheckout{fakeCheckout: n.checkout, refreshed: refreshed} }
	n.start()
	pull := commit()
	pull.Event = fsm.EventPullRequest
	all := []link.Assignment{
		{Ref: ref(1, 0, 3), Work: &link.Work{Kind: fsm.KindPlan, Name: "plan", Commit: commit()}},
		{Ref: ref(2, 0, 4), Work: &link.Work{Kind: fsm.KindPlan, Name: "plan", Commit: pull}},
	}
	n.leader.assign(all...)
	for _, a := range all {
		if o := n.leader.awaitOutcome(t, a.Ref); o.Status != fsm.Passed {
			t.Errorf("attempt %s: outcome is %+v", a.Ref, o)
		}
	}
	if len(refreshed) != 1 || <-refreshed != 2 {
		t.Error("want one refresh, for build 2")
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestFetchErrorsAreMarkedPermanent(t *testing.T) {
	n := newTestNode(t)
	errs := map[fsm.BuildID]error{1: fmt.Errorf("fetch: %w", accessDenied{}), 2: errors.New("connection reset")}
	n.adjust = func(c *Config) { c.Checkout = refreshingCheckout{fakeCheckout: n.checkout, errs: errs} }
	n.start()
	plan := link.Assignment{Ref: ref(1, 0, 3), Work: &link.Work{Kind: fsm.KindPlan, Name: "plan", Commit: commit()}}
	all := []link.Assignment{plan, job(ref(1, 1, 4)), job(ref(2, 1, 5))}
	n.leader.assign(all...)
	for _, a := range all {
		if o := n.leader.awaitOutcome(t, a.Ref); o.Cause != fsm.CauseCheckout || o.Permanent != (a.Ref.Job.Build == 1) {
			t.Errorf("attempt %s: outcome is %+v", a.Ref, o)
		}
	}
	n.awaitAllClosed()
	n.shutdown()
}
