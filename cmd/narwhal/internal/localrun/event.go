package localrun

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	workflowevent "github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Simulation describes the event that a local build simulates. It does not change the files that are built.
type Simulation struct {
	Event  fsm.Event // empty for the default
	Branch string    // empty for the branch that is checked out
	Tag    string
	Base   string // the target branch of a pull request; empty for the default branch
	// Workflow names the only workflow to run, by its path or its file name.
	Workflow string

	payload []byte // see ReadEvent
}

// ReadEvent reads members of github.event from a JSON file.
func (s *Simulation) ReadEvent(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	var members map[string]json.RawMessage
	if json.Unmarshal(data, &members) != nil || members == nil {
		return errors.New(`want a JSON object, such as {"release": {"prerelease": false}}`)
	}

	s.payload = payload.Pack(data)
	return nil
}

// Validate returns an error, in terms of the flags, if the fields are invalid or contradict each other.
func (s Simulation) Validate(ctx context.Context) error {
	events := []fsm.Event{"", fsm.EventPush, fsm.EventTag, fsm.EventPullRequest, fsm.EventManual, fsm.EventSchedule,
		activity.Release, workflowevent.Dispatch, workflowevent.MergeGroup}
	switch event := s.event(); {
	case !slices.Contains(events, event):
		return fmt.Errorf("--event %q: want push, tag, pull_request, manual, schedule, release, workflow_dispatch or merge_group", event)
	case (event == fsm.EventTag || event == activity.Release) && s.Tag == "":
		return fmt.Errorf("--event %s needs the tag's name; add --tag NAME", event)
	case s.Tag != "" && s.Branch != "":
		return errors.New("a build has a branch or a tag; remove --branch or --tag")
	case s.Tag != "" && !slices.Contains([]fsm.Event{fsm.EventTag, fsm.EventManual, activity.Release, workflowevent.Dispatch}, event):
		return fmt.Errorf("--tag needs the event tag or manual, not %s", event)
	case s.Base != "" && event != fsm.EventPullRequest && event != workflowevent.MergeGroup:
		return fmt.Errorf("--base needs the event pull_request, not %s", event)
	}
	for _, name := range []string{s.Branch, s.Tag, s.Base} {
		if name == "" {
			continue
		}
		err := exec.CommandContext(ctx, "git", "check-ref-format", "refs/heads/"+name).Run()
		if _, rejected := errors.AsType[*exec.ExitError](err); rejected { // Run reports a missing git later
			return fmt.Errorf("%q is not a valid name of a branch or tag", name)
		}
	}
	return nil
}

// event returns the event that the fields set or imply, or "".
func (s Simulation) event() fsm.Event {
	switch {
	case s.Event != "":
		return s.Event
	case s.Tag != "":
		return fsm.EventTag
	case s.Base != "":
		return fsm.EventPullRequest
	}
	return ""
}

// simulate returns c with the event and the ref of the build.
func (r *localRun) simulate(c fsm.Commit, defaultBranch string) fsm.Commit {
	s := r.cfg.Simulation
	c.Payload = s.payload
	if s.Branch != "" {
		c.Ref = "refs/heads/" + s.Branch
	}
	if s.Tag != "" {
		c.Ref = "refs/tags/" + s.Tag
	}
	if c.Event = s.event(); c.Event == "" {
		c.Event = r.defaultEvent(c, defaultBranch)
	}
	if c.Event == fsm.EventPullRequest {
		c.SourceBranch, c.Base = c.Branch(), cmp.Or(s.Base, defaultBranch)
		c.PullRequest, c.Ref = 1, "refs/pull/1/head"
	}
	if c.Event == activity.Release {
		c.Action, c.Activity = "published", &activity.Activity{ID: "local"}
	}
	return r.simulateForWorkflows(c, cmp.Or(s.Base, defaultBranch))
}

// defaultEvent returns manual, unless only a push would run a job that uses the checkout.
func (r *localRun) defaultEvent(c fsm.Commit, defaultBranch string) fsm.Event {
	if r.hasWorkflows {
		return r.defaultWorkflowEvent(c, defaultBranch)
	}
	if r.file == nil || r.cfg.Job != "" { // naming a job overrides its conditions
		return fsm.EventManual
	}
	plan := func(event fsm.Event) (pipeline.Pipeline, error) {
		c.Event = event
		return r.file.Plan(pipeline.Facts{
			Expressions: &jobspec.Facts{
				Contexts: workflowevent.PipelineContexts(&link.Work{Commit: c, Variables: r.cfg.Variables}, 1, ""),
			},
			Repo: c.Repo, Commit: c.SHA, Ref: c.Ref, Branch: c.Branch(), SourceBranch: c.Branch(),
			DefaultBranch: defaultBranch, Event: string(event), Build: "1", Inputs: r.cfg.Inputs,
		})
	}
	manual, manualErr := plan(fsm.EventManual)
	push, pushErr := plan(fsm.EventPush)

	// A condition may read a fact of the commit that only the plan job has.
	pushMayRun := usesCheckout(push) || pushErr != nil && r.file.WantsEvent
	if manualErr != nil || usesCheckout(manual) || !pushMayRun {
		return fsm.EventManual // the plan job reports any error
	}
	r.out.Notef("simulating a push, because the jobs do not run for the event manual; choose another with --event")
	return fsm.EventPush
}

// usesCheckout reports whether a job that checks out the repository has a step that is not skipped.
func usesCheckout(p pipeline.Pipeline) bool {
	return slices.ContainsFunc(p.Jobs, func(j pipeline.Job) bool {
		runs := j.Deferred != nil || slices.ContainsFunc(j.Steps, func(s pipeline.Step) bool { return s.Skip == "" })
		return j.Skip == "" && (!j.Clone.Skip || j.RunsActions()) && runs
	})
}

// explainSkips adds the flag that changes the result to the reasons for which a job and its steps are skipped.
func explainSkips(j *pipeline.Job) {
	j.Skip += skipHint(j.Skip)
	j.Steps = slices.Clone(j.Steps)
	for i := range j.Steps {
		j.Steps[i].Skip += skipHint(j.Steps[i].Skip)
	}
}

// skipReason matches the reasons of package pipeline that a flag can change.
var skipReason = lazyregexp.New(`(?:^|: | · )(?:(event|branch|tag) is |no (branch|tag);)`)

func skipHint(reason string) string {
	var flags []string
	for _, m := range skipReason.FindAllStringSubmatch(reason, -1) {
		if flag := "--" + m[1] + m[2]; !slices.Contains(flags, flag) {
			flags = append(flags, flag)
		}
	}
	if flags == nil {
		return ""
	}
	return " (to simulate that, use " + strings.Join(flags, " or ") + ")"
}
