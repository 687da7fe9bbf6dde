package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// A job raises a version in a file that its own filter matches, and pushes that with [skip ci].
func TestJobsSkippedCommitStartsNoFilter(t *testing.T) {
	// r means that the job ends and reports its commit, and . that it ends without one. s is a push of the file with the
	// marker, and u one without a plan. The last push changes another file.
	for history, want := range map[string]string{
		"rs":  "",
		"sr":  "",
		".s":  "chart", // a person's commit
		"rss": "chart",
		"rsu": "chart",
		"usr": "chart",
	} {
		f := newFilteredBranch(t, "  chart: {extends: .x, when: {path: chart}}\n")
		first := f.commit("chart")
		f.planFile(first)

		for _, event := range history {
			switch event {
			case 'r':
				f.end(first, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{fmt.Sprint(2 + strings.Count(history, "us"))}})
			case '.':
				f.end(first, 1, fsm.Outcome{Status: fsm.Passed})
			case 's':
				f.skip(f.commit("chart"))
			case 'u':
				f.end(f.commit("chart"), 0, fsm.Outcome{Status: fsm.Failed})
			}
		}

		last := f.commit("docs")
		f.planFile(last)
		if got := f.run(last, ""); got != want {
			t.Errorf("after %s, the jobs are %q, want %q", history, got, want)
		}
	}
}

func TestManySkippedCommitsOfJobs(t *testing.T) {
	f := newFilteredBranch(t, "  chart: {extends: .x, when: {path: chart}}\n")
	f.planFile(f.commit("chart"))

	const count = 20
	var jobs []pipeline.Job
	for n := range count {
		jobs = append(jobs, pipeline.Job{Name: fmt.Sprint("bump", n)})
	}
	b := f.commit("docs")
	f.plan(b, jobs...)

	for n := range uint32(count) {
		f.end(b, n+1, fsm.Outcome{Status: fsm.Passed, Commits: []string{fmt.Sprint(len(f.changed))}})
		f.skip(f.commit("chart"))
	}

	if w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.commit("docs")}}); w.Commit.Before != fmt.Sprint(2+count) {
		t.Errorf("the changes begin at commit %s", w.Commit.Before)
	}
}

// A poll finds only the last of several pushes. The job has created the commits 3 and 4.
func TestPolledCommitOfAJobHidesNoOtherChange(t *testing.T) {
	for log, want := range map[string]string{
		"4 1":     "4",
		"4 3 1":   "4",
		"4 3 2 1": "1",
		"":        "1",
	} {
		f := newFilteredBranch(t, "  chart: {extends: .x, when: {path: chart}}\n")
		first := f.commit("chart")
		f.planFile(first)
		f.end(first, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"3", "4"}})

		b, _ := f.s.Build(first)
		polled := b.Commit
		polled.Before = "1"
		polled.SHA = "4"
		f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: polled.Key(), Commit: polled, Missed: true}})

		history := new(fsm.CommitHistory)
		for sha := range strings.FieldsSeq(log) {
			history.Log = append(history.Log, fsm.LoggedCommit{SHA: sha})
		}
		plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "chart"}}}
		f.end(first+1, 0, fsm.Outcome{Status: fsm.Passed, Plan: plan, SkipMarker: "[skip ci]", History: history})

		if w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.push("4", "5")}}); w.Commit.Before != want {
			t.Errorf("with the commits %q, the changes begin at %s, want %s", log, w.Commit.Before, want)
		}
	}
}

// The job of a tag pushes a commit with [skip ci] to the default branch. The stored token is ann's.
func TestSkippedCommitOfATagsJob(t *testing.T) {
	const mainRef = "refs/heads/main"
	for name, c := range map[string]struct {
		account, login string
		permissions    string
		protected      string
		omitted        bool
	}{
		"the stored token":           {account: "ann", login: "ann", permissions: "write", omitted: true},
		"an App's token":             {account: "app", login: "ci[bot]", permissions: "write", omitted: true},
		"a protected tag with a key": {account: "ann", login: "bob", permissions: "read", protected: mainRef + ",refs/tags/v*", omitted: true},
		"a claim of another's push":  {account: "ann", login: "bob", permissions: "write"},
		"a claim without the token":  {account: "ann", login: "ann", permissions: "none"},
		"a claim of an App's push":   {account: "app", login: "ci[bot]", permissions: "read"},
	} {
		for _, reportsFirst := range []bool{false, true} {
			sender := senderCase{account: c.account, login: c.login, permissions: c.permissions}
			r := newSenderRepo(t, c.account)
			r.apply(fsm.Command{ChangeRepo: &fsm.ChangeRepo{Name: "acme/api", By: "admin", Set: []fsm.SettingValue{
				{Name: "protected-refs", Value: cmp.Or(c.protected, mainRef)}, {Name: "token-permissions", Value: "write"},
			}}})
			push := func(n int) fsm.JobID {
				commit := sender.commit(n)
				commit.Before = sender.commit(n - 1).SHA
				return r.addPush(commit, false)
			}
			r.finish(r.startWorkflow(senderCase{permissions: "read"}, push(1)))

			tag := sender.commit(1)
			tag.Ref = "refs/tags/v1"
			tag.Event = fsm.EventTag
			job := r.startWorkflow(sender, r.addPush(tag, false))

			bump := sender.commit(2).SHA
			steps := []func(){
				func() {
					plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "chart"}}}
					o := fsm.Outcome{Status: fsm.Passed, Plan: plan, SkipMarker: "[skip ci]"}
					r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.assign(push(2)), Outcome: o}})
				},
				func() { r.finish(job, bump) },
			}
			if reportsFirst {
				slices.Reverse(steps)
			}
			for _, step := range steps {
				step()
			}

			next := fsm.AttemptRef{Job: push(3)}
			if base := Work(r.state, next).Commit.Before; (base == bump) != c.omitted {
				t.Errorf("%s, reported first %t: the changes begin at %s", name, reportsFirst, base)
			}
		}
	}
}

func (f *filteredBranch) skip(b fsm.BuildID) {
	f.end(b, 0, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "chart"}}}, SkipMarker: "[skip ci]"})
}
