package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
)

// Forgejo 7.0 sends "published" only if the release creates its tag, or is no draft at first.
func TestEditThatPublishesARelease(t *testing.T) {
	for name, tt := range map[string]struct {
		forge  TargetKind
		events string // "TAG" for a push, "TAG:ACTION:STAGE" for a release, or "gap"
		want   string // the actions of the releases' builds
	}{
		"a draft":             {KindGitea, "v1 v1:edited:stable v1:edited:stable", "published edited"},
		"GitHub":              {KindGitHub, "v1 v1:edited:stable", "edited"},
		"no draft":            {KindGitea, "v1 v1:published:stable v1:edited:stable", "published edited"},
		"before its tag":      {KindGitea, "v1:published:stable v1 v1:edited:stable", "published edited"},
		"an old tag":          {KindGitea, "v1:edited:stable", "edited"},
		"an archived build":   {KindGitea, "v1 gap v1:edited:stable", "edited"},
		"drafts in order":     {KindGitea, "v1 v2 v1:edited:stable v2:edited:stable", "published published"},
		"a lost webhook":      {KindGitea, "v1 v2 v2:published:stable v1:edited:stable", "published edited"},
		"a pre-release":       {KindGitea, "v1 v1:edited:prerelease v1:edited:prerelease", "published edited"},
		"a promotion":         {KindGitea, "v1 v1:published:prerelease v1:edited:stable v1:edited:stable", "published released edited"},
		"an agent without it": {KindGitea, "v1 v1:published: v1:edited:stable", "published edited"},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.planAsking(pushOfCommit("", "a"), "release", runsTests)

		var got []string
		for event := range strings.FieldsSeq(tt.events) {
			tag, change, isRelease := strings.Cut(event, ":")
			switch {
			case event == "gap":
				id := env.planAsking(pushOfCommit("a", "b"), "release", runsTests).ID
				env.run(JobID{Build: id, Seq: 1}, Passed)
				env.must(Command{ChangeHistory: &ChangeHistory{Expire: &ExpireBuilds{Builds: []BuildID{id}}}})
			case isRelease:
				action, stage, _ := strings.Cut(change, ":")
				env.must(env.activityOf(activity.Release, action, func(c *Commit) {
					c.Forge = string(tt.forge)
					c.Ref = "refs/tags/" + tag
					c.Activity.Stage = stage
				}))
				got = append(got, env.newest().Commit.Action)
			default:
				creates := func(add *AddBuild) { add.Commit.Previous = strings.Repeat("0", 40) }
				env.planAsking(request(EventTag, "refs/tags/"+tag, creates), "release", runsTests)
			}
		}

		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
