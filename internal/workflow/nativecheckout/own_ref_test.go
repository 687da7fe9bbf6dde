package nativecheckout

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

const subject = "git log -1 --format=%s"

func TestRuleAppliesWithoutAStagedCheckout(t *testing.T) {
	j := newJob(t)
	j.Job.OwnRef.Fixed = true
	j.onRemote(bump)

	j.run("ref=main")
	j.want(subject+"; git branch --show-current", "three main")

	j.Job.Actions = map[string]string{j.uses: "/actions/checkout"}
	step, handled, err := j.try("ref=refs/heads/main ssh-key=k")
	if handled || err != nil || step.Inputs.Get("ref").String() != "" {
		t.Errorf("the action gets the ref %q; handled %v, error %v", step.Inputs.Get("ref"), handled, err)
	}
}

func TestRollbackGetsThePushOfItsBuild(t *testing.T) {
	j := newJob(t)
	j.onRemote("commit bumped")
	j.Job.OwnRef = jobspec.RefRule{Fixed: true, Commits: []string{j.sha("main")}}
	j.onRemote("commit bad")
	j.stage("ref=main")

	j.run("ref=main")
	j.want(subject+"; git branch --show-current", "bumped main")

	if _, _, err := j.try("ref=main ssh-key=k"); err == nil || !strings.Contains(err.Error(), "reverts") {
		t.Errorf("without a staged checkout, the step has the error %v", err)
	}
}

func TestRollbackGetsWhatTheJobGotBefore(t *testing.T) {
	j := newJob(t)
	j.onRemote("commit bumped")
	j.run("ref=main")
	j.run("path=other")

	j.Job.OwnRef = jobspec.RefRule{Fixed: true, Earlier: j.CheckedOut()}
	j.onRemote("commit bad")
	j.run("ref=main")
	j.want(subject, "bumped")

	j.Job.Actions = map[string]string{j.uses: "/actions/checkout"}
	step, handled, err := j.try("ref=main ssh-key=k")
	if handled || err != nil || step.Inputs.Get("ref").String() != j.sha("main~") {
		t.Errorf("the action gets the ref %q; handled %v, error %v", step.Inputs.Get("ref"), handled, err)
	}
}

func TestRollbackRefusesAJobWithSeveralCommits(t *testing.T) {
	j := newJob(t)
	j.run("ref=main")
	j.onRemote("commit bumped")
	j.run("ref=main")

	j.Job.OwnRef = jobspec.RefRule{Fixed: true, Earlier: j.CheckedOut()}
	if _, _, err := j.try("ref=main"); err == nil || !strings.Contains(err.Error(), "different commits") {
		t.Errorf("the step has the error %v", err)
	}
}

func TestFirstRunAsARollbackDoesNotIgnoreItsOwnPush(t *testing.T) {
	j := newJob(t)
	j.Job.OwnRef = jobspec.RefRule{Fixed: true, Guarded: true}
	j.stage("ref=main", "ref=main")
	j.run("ref=main")
	j.sh(j.workspace, "git commit -q --allow-empty -m own; git -C $REMOTE fetch -q -u $PWD +main:main")

	if _, _, err := j.try("ref=main"); err == nil || !strings.Contains(err.Error(), "it has moved to") {
		t.Errorf("the step has the error %v", err)
	}
}

func TestJobReportsTheRefusalOfARollbacksCommit(t *testing.T) {
	j := newJob(t)
	j.Job.OwnRef = jobspec.RefRule{Guarded: true, AfterRollbackCommit: true}
	j.onRemote(bump)
	j.stage("ref=main")

	if _, _, err := j.try("ref=main"); !errors.Is(err, errRollbackCommit) || j.CheckedOut() != jobspec.Refused {
		t.Errorf("the step has the error %v, and the job reports %q", err, j.CheckedOut())
	}
}

// The node stages the short name for a step whose ref is known only in the job.
func TestRuleAppliesToEachNameOfTheRef(t *testing.T) {
	for _, ref := range []string{"main", "refs/heads/main"} {
		t.Run("rollback/"+ref, func(t *testing.T) {
			j := newJob(t)
			j.onRemote("commit bumped")
			j.Job.OwnRef = jobspec.RefRule{Fixed: true, Guarded: true, Commits: []string{j.sha("main")}}
			j.onRemote("commit bad")
			j.stage("late:ref=" + ref)

			j.run("ref=" + ref)
			j.want(subject+"; git branch --show-current", "bumped main")
		})

		t.Run("deployment/"+ref, func(t *testing.T) {
			j := newJob(t)
			j.started = true
			j.Job.OwnRef = jobspec.RefRule{Guarded: true, Standalone: true}
			j.onRemote("commit other")
			j.stage("late:ref=" + ref)

			j.run("ref=" + ref)
			j.want(subject, "three")
		})
	}
}

func TestGuardedJobFollowsOnlyItsOwnBuild(t *testing.T) {
	guarded := func(t *testing.T) *job {
		j := newJob(t)
		j.Job.OwnRef.Guarded = true
		j.started = true
		return j
	}

	wantRefusal := func(t *testing.T, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "it has moved to") {
			t.Errorf("the step has the error %v", err)
		}
	}

	t.Run("push before the job", func(t *testing.T) {
		j := guarded(t)
		j.onRemote(bump)
		j.Job.OwnRef.Standalone = true
		j.stage("ref=main", "ref=main")
		j.run("ref=main")
		j.want(subject+"; git branch --show-current", "three main")

		j.onRemote("git commit -q --allow-empty -m 'by an earlier step, through the API'")
		_, _, err := j.try("ref=main")
		wantRefusal(t, err)
	})

	t.Run("push that an earlier run may have made", func(t *testing.T) {
		j := newJob(t)
		j.Job.OwnRef = jobspec.RefRule{Guarded: true, Standalone: true, Repeated: true}
		j.onRemote(bump)
		j.stage("ref=main", "ref=main")
		j.run("ref=main")
		j.want(subject, "three") // as in that run

		_, _, err := j.try("ref=main")
		wantRefusal(t, err)
	})

	t.Run("push that an earlier job may have made", func(t *testing.T) {
		j := guarded(t)
		j.started = false
		j.onRemote(bump)
		j.stage("ref=main")
		_, _, err := j.try("ref=main")
		wantRefusal(t, err)
	})

	t.Run("no earlier job", func(t *testing.T) {
		for _, staged := range [][]string{{"ref=main"}, nil} {
			j := guarded(t)
			j.started = false
			j.Job.OwnRef.Standalone = true
			j.onRemote(bump)
			j.stage(staged...)
			j.run("ref=main")
			j.want(subject, "three")
		}
	})

	t.Run("the real action", func(t *testing.T) {
		j := guarded(t)
		j.Job.Actions = map[string]string{j.uses: "/actions/checkout"}
		j.onRemote(bump)
		j.Job.OwnRef.Commits = []string{j.sha("main")}

		step, handled, err := j.try("ref=main ssh-key=k")
		if handled || err != nil || step.Check == nil {
			t.Fatalf("handled %v, error %v; want a check of the action's result", handled, err)
		}
		j.sh(j.workspace, "git clone -q $REMOTE .")
		must(t, step.Check(t.Context()))

		j.onRemote("git commit -q --allow-empty -m other")
		j.sh(j.workspace, "git pull -q")
		wantRefusal(t, step.Check(t.Context()))
	})

	t.Run("push of an earlier job", func(t *testing.T) {
		j := guarded(t)
		j.onRemote(bump)
		j.Job.OwnRef.Commits = []string{j.sha("main")}
		j.stage("ref=main", "ref=main")
		j.run("ref=main")
		j.want("git rev-parse HEAD", j.sha("main"))

		j.onRemote("git commit -q --allow-empty -m other")
		_, _, err := j.try("ref=main")
		wantRefusal(t, err)
	})

	t.Run("push of an earlier step", func(t *testing.T) {
		j := guarded(t)
		j.stage("", "")
		j.run("")
		j.sh(j.workspace, "git commit -q --allow-empty -m own; git -C $REMOTE fetch -q -u $PWD +main:main")
		j.run("ref=main")
		j.want(subject, "own")
	})
}

func TestCreatedCommits(t *testing.T) {
	j := newJob(t)
	j.stage("fetch-depth=0")
	j.run("fetch-depth=0")
	wantHead := func(script string, created bool) {
		t.Helper()
		head := j.sh(j.workspace, script+" >/dev/null; git rev-parse HEAD")
		if commits := CreatedCommits(j.Dirs()); slices.Contains(commits, head) != created {
			t.Errorf("after %q, HEAD is %s, and the created commits are %q", script, head, commits)
		}
	}

	wantHead("true", false)
	j.onRemote("git commit -q --allow-empty -m other")
	wantHead("git pull -q --ff-only $REMOTE main", false)
	wantHead("echo 1 > version; git add version; git commit -qm 'Fast-forward'", true)

	j.onRemote("git commit -q --allow-empty -m later")
	wantHead("git pull -q --rebase $REMOTE main", true)
	wantHead("git reset -q --hard HEAD~", false)
}
