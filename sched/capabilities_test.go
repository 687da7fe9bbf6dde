package sched

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

var (
	buildsImage = pipeline.Job{Steps: []pipeline.Step{{Build: &pipeline.ImageBuild{}}}}
	usesDocker  = pipeline.Job{Host: &pipeline.HostAccess{Docker: true}}
	firstJob    = fsm.JobID{Build: 1, Seq: 1}
)

func mounts(source string, readOnly bool) pipeline.Job {
	volumes := []pipeline.Volume{{Source: source, Target: "/mnt", ReadOnly: readOnly}}
	return pipeline.Job{Services: []pipeline.Service{{Host: &pipeline.HostAccess{Volumes: volumes}}}}
}

func grantCapabilities(scope, value string) fsm.Command {
	set := []fsm.SettingValue{{Name: fsm.CapabilitiesSetting, Value: value}}
	return fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: scope, Set: set, By: "ann"}}
}

// planWithGrants returns a log with node "n", and a verified build of acme/api with one job. change may be nil.
func planWithGrants(
	t *testing.T, spec pipeline.Job, allow pipeline.Allowlist, change func(*fsm.Commit), grants ...fsm.Command,
) *fakeLog {
	t.Helper()
	spec.Name = "test"
	return planJobsWithGrants(t, []pipeline.Job{spec}, allow, change, grants...)
}

func planJobsWithGrants(
	t *testing.T, jobs []pipeline.Job, allow pipeline.Allowlist, change func(*fsm.Commit), grants ...fsm.Command,
) *fakeLog {
	t.Helper()
	l := newFakeLog()
	node := hello("n", 1).Node
	node.Allow = allow
	protect := []fsm.SettingValue{{Name: fsm.ProtectedRefsSetting, Value: "refs/heads/main"}}
	for _, c := range append([]fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		{UpsertNode: &fsm.UpsertNode{Node: node}},
		{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://forge.test/acme/api", By: "ann"}},
		{ChangeSettings: &fsm.ChangeSettings{Set: protect, By: "ann"}},
	}, grants...) {
		l.mustPropose(t, c)
	}
	commit := fsm.Commit{SHA: "aaaa", Ref: "refs/heads/main", Event: fsm.EventPush}
	if inRepo("acme/api")(&commit); change != nil {
		change(&commit)
	}
	if err := l.push(t.Context(), commit); err != nil {
		t.Fatal(err)
	}
	plan := fsm.JobID{Build: 1}
	l.mustPropose(t, fsm.Command{AssignJob: &fsm.AssignJob{Job: plan, N: 1, Node: "n", Incarnation: 1}})
	s, _ := l.Watch()
	j, _ := s.Job(plan)
	l.mustPropose(t, fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(j.Attempts[0]), Outcome: fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs},
		Verification: &fsm.RefVerification{Result: fsm.Verified, Head: "aaaa"},
	}}})
	return l
}

func TestCapabilityGrants(t *testing.T) {
	skipped := pipeline.Job{Steps: []pipeline.Step{{Build: &pipeline.ImageBuild{}, Skip: "not on this branch"}}}
	asPush := func(c *fsm.Commit) { c.Bundle, c.Holders = strings.Repeat("0", 64), []fsm.NodeID{"n"} }
	for _, c := range []struct {
		name    string
		spec    pipeline.Job
		grants  []fsm.Command
		change  func(*fsm.Commit)
		refusal string
	}{
		{"no grant", buildsImage, nil, nil, "`narwhal config set capabilities image-build --repo acme/api`"},
		{"other grant", usesDocker, []fsm.Command{grantCapabilities("", "gpus")}, nil, "capabilities gpus,docker --repo acme/api"},
		{"repository", usesDocker, []fsm.Command{grantCapabilities("acme/api", "docker")}, onTopic, ""},
		{"group", usesDocker, []fsm.Command{grantCapabilities("acme/**", "docker")}, nil, ""},
		{"cluster", buildsImage, []fsm.Command{grantCapabilities("", "docker,image-build")}, nil, ""},
		{"other repository", usesDocker, []fsm.Command{grantCapabilities("acme/web", "docker")}, nil, "not granted docker"},
		{"revoked", usesDocker, []fsm.Command{grantCapabilities("", "docker"), grantCapabilities("acme/api", "none")}, nil, "not granted docker"},
		{"fork", usesDocker, []fsm.Command{grantCapabilities("", "docker")}, asFork, "forks"},
		{"skipped step of a fork", skipped, nil, asFork, ""},
		{"protected ref", usesDocker, []fsm.Command{grantCapabilities("", "docker:protected")}, nil, ""},
		{"other ref", usesDocker, []fsm.Command{grantCapabilities("", "docker:protected")}, onTopic, "restricted to refs/heads/main"},
		{"narwhal push", usesDocker, []fsm.Command{grantCapabilities("", "docker:protected")}, asPush, "narwhal push"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, _ := planWithGrants(t, c.spec, nil, c.change, c.grants...).Watch()
			j, _ := s.Job(firstJob)
			if denied := j.Cause == fsm.CauseDenied; denied != (c.refusal != "") || !denied && j.Status != fsm.Queued {
				t.Fatalf("the job is %s (%s): %s", j.Status, j.Cause, j.Message)
			}
			if why := Why(s, nil, time.Now(), j)[0][0]; !strings.Contains(why.Message, c.refusal) {
				t.Errorf("reason %q, want %q", why.Message, c.refusal)
			}
		})
	}
}

func TestCapabilityPlacement(t *testing.T) {
	for _, c := range []struct {
		name  string
		spec  pipeline.Job
		allow pipeline.Allowlist
		fix   string
	}{
		{"allowed", buildsImage, pipeline.Allowlist{"image-build"}, ""},
		{"nothing allowed", buildsImage, nil, "--allow image-build"},
		{"another capability", usesDocker, pipeline.Allowlist{"privileged"}, "--allow docker"},
		{"subdirectory", mounts("/srv/cache/npm", false), pipeline.Allowlist{"volumes=/srv/cache"}, ""},
		{"sibling", mounts("/srv/cache2", true), pipeline.Allowlist{"volumes=/srv/cache"}, "--allow volumes='/srv/cache2:ro'"},
		{"read-only", mounts("/srv", true), pipeline.Allowlist{"volumes=/srv:ro"}, ""},
		{"writable", mounts("/srv", false), pipeline.Allowlist{"volumes=/srv:ro"}, "--allow volumes=/srv"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, _ := planWithGrants(t, c.spec, c.allow, nil, grantCapabilities("", "image-build,docker,volumes")).Watch()
			j, _ := s.Job(firstJob)
			fleet, want := Fleet{"n": {Incarnation: 1, Connected: true}}, c.fix == ""
			if placed, _ := Plan(s, fleet, time.Now()); (len(placed) == 1) != want {
				t.Errorf("placements %+v", placed)
			}
			why := Why(s, fleet, time.Now(), j)[0][0]
			if (why.Code == fsm.ReasonCapability) == want || !strings.Contains(why.Message, c.fix) {
				t.Errorf("reason %+v, want %q", why, c.fix)
			}
			assign := &fsm.AssignJob{Job: firstJob, N: 1, Node: "n", Incarnation: 1}
			_, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{{AssignJob: assign}})
			if errors.Is(results[0].Err, fsm.ErrNodeChanged) == want {
				t.Errorf("Apply returned %v", results[0].Err)
			}
			older := Fleet{"n": {Incarnation: 1, Connected: true, StateVersion: 8}}
			if placed, _ := Plan(s, older, time.Now()); len(placed) > 0 {
				t.Error("the job was placed on a node of an older release")
			}
		})
	}
}

func TestGrantIsRevokedWhileTheJobIsQueued(t *testing.T) {
	l := planWithGrants(t, usesDocker, pipeline.Allowlist{"docker"}, nil, grantCapabilities("", "docker"))
	l.mustPropose(t, grantCapabilities("", "none"))
	s, _ := l.Watch()
	j, _ := s.Job(firstJob)
	if why := Why(s, nil, time.Now(), j)[0][0]; why.Code != fsm.ReasonDenied {
		t.Errorf("reason %+v", why)
	}
	if w := Work(s, fsm.AttemptRef{Job: firstJob}); w.Refusal == "" {
		t.Error("the node would run the job")
	}
}

func TestShellNeedsAnAdminIfTheGrantIsForProtectedRefs(t *testing.T) {
	for value, restricted := range map[string]bool{
		"docker": false, "docker:protected": true, "docker,engine": false, "docker,engine:protected": true,
	} {
		s, _ := planWithGrants(t, usesDocker, nil, nil, grantCapabilities("", value)).Watch()
		b, _ := s.Build(1)
		j, _ := s.Job(firstJob)
		if got := s.ShellRestriction(b, j); (got != "") != restricted {
			t.Errorf("%s: restriction %q", value, got)
		}
	}
}

func TestAllowlistIsStoredAfterARollingUpgrade(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		stored := func() pipeline.Allowlist {
			synctest.Wait()
			s, _ := f.log.Watch()
			n, _ := s.Node("n")
			return n.Allow
		}
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 8}})
		h := hello("n", 1)
		h.Node.Allow = pipeline.Allowlist{"docker"}
		f.dial(h).receive()
		if got := stored(); got != nil {
			t.Errorf("state version 8 has the allowlist %v", got)
		}
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		if got := stored(); !slices.Equal(got, h.Node.Allow) {
			t.Errorf("the allowlist is %v", got)
		}
	})
}
