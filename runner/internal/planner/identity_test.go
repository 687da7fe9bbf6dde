package planner

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// replacedRemote is a remote at which another repository has taken over the path of repo.
type replacedRemote struct {
	*fakeRemote
	repo string
}

var (
	_ identityChecker = replacedRemote{}
	_ includeReader   = replacedRemote{}
)

var includedSHA = strings.Repeat("c", 40)

func (r replacedRemote) CheckIdentity(_ context.Context, repo, _, _ string) error {
	if repo == r.repo {
		return errors.New("another ID")
	}
	return nil
}

func (replacedRemote) ReadDir(context.Context, fsm.Commit, string) (map[string]fs.FileMode, error) {
	return map[string]fs.FileMode{"narwhal.yaml": 0, "go.yml": 0}, nil
}

func (replacedRemote) FetchPinned(_ context.Context, c fsm.Commit, ref string) (fsm.Commit, error) {
	if ref == "missing" {
		return c, fs.ErrNotExist
	}
	return withSHA(c, includedSHA), nil
}

func TestPlanChecksTheIdentity(t *testing.T) {
	push := commit()
	manual, upload, schedule := push, push, push
	manual.Event, manual.Unverified = fsm.EventManual, true
	upload.Event, upload.Unverified, upload.Bundle = fsm.EventManual, true, "digest"
	schedule.Event = fsm.EventSchedule
	for name, c := range map[string]struct {
		commit                  fsm.Commit
		head, replaced, include string
		rejected                bool
	}{
		"webhook":                     {push, push.SHA, push.Repo, "v1", false},
		"webhook, branch has moved":   {push, "b", push.Repo, "v1", true},
		"upload":                      {upload, push.SHA, push.Repo, "v1", false},
		"manual":                      {manual, push.SHA, push.Repo, "v1", true},
		"manual, same ID":             {manual, push.SHA, "", "v1", false},
		"schedule":                    {schedule, push.SHA, push.Repo, "v1", false},
		"schedule, branch has moved":  {schedule, "b", push.Repo, "v1", true},
		"schedule, branch is missing": {schedule, "", push.Repo, "v1", true},
		"included tag":                {push, push.SHA, "acme/templates", "v1", true},
		"included tag is missing":     {push, push.SHA, "acme/templates", "missing", true},
		"included commit":             {push, push.SHA, "acme/templates", includedSHA, false},
	} {
		files := &fakeCheckout{content: map[string]string{
			"narwhal.yaml": "include: [{repo: acme/templates, ref: " + c.include + ", path: go.yml}]",
			"go.yml":       "jobs: {test: {steps: [{command: make}]}}",
		}}
		remote := replacedRemote{&fakeRemote{fakeCheckout: files, head: c.head}, c.replaced}
		work := link.Work{Kind: fsm.KindPlan, Commit: c.commit, CheckRef: true}
		work.Includes = []link.IncludeRepo{{Name: "acme/templates"}}
		o := New(Config{Checkout: remote}, Job{Work: &work, Build: 1, Logf: t.Logf}).Run(t.Context(), func() error { return nil })
		if rejected := strings.Contains(o.Message, "another ID"); rejected != c.rejected || rejected == (o.Status == fsm.Passed) {
			t.Errorf("%s: %s: %s", name, o.Status, o.Message)
		}
		if c.rejected && c.replaced == push.Repo && o.Ref != nil {
			t.Errorf("%s: the outcome has the other repository's head", name)
		}
	}
}
