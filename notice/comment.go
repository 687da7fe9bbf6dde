package notice

import (
	"context"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/display"
)

// maxComment is below GitHub's limit of 65,536 characters, the lowest of the forges.
const maxComment = 60_000

// Limits on the causes in a comment.
const (
	maxCauses     = 5
	maxCauseBytes = 6_000
)

// commentPermissions names the permission that a comment needs on each forge.
var commentPermissions = map[fsm.TargetKind]string{
	fsm.KindGitHub: "Pull requests (read and write)", fsm.KindGitLab: "scope api", fsm.KindGitea: "issue (read and write)",
}

// setComment writes a build's result into the comment on its pull request. Only a failure adds the comment, unless
// the pull request shows no status: it is from a fork on GitLab.
func (nt *Notifier) setComment(ctx context.Context, client forge.Client, project string, n *fsm.Notification) (int, error) {
	s, _ := nt.cfg.Watch()
	b, page := n.Build, nt.link(n.Build)
	var r report
	r.line("**[Build %d](%s) %s** for commit `%.12s`.", b.ID, page, resultPhrase(b), b.Commit.SHA)
	failed := b.Result() == fsm.Failed || b.Result() == fsm.Errored
	if failed {
		r.failedJobs(s, b, page)
		nt.addCauses(ctx, &r, s, b)
	}

	adds := failed || b.FromFork() && b.Commit.Forge == string(fsm.KindGitLab)
	return http.StatusOK, forge.UpdateComment(ctx, client, project, b.Commit.PullRequest, r.text(maxComment), adds)
}

// addCauses adds the causes of the jobs that failed first.
func (nt *Notifier) addCauses(ctx context.Context, r *report, s *fsm.State, b *fsm.Build) {
	if nt.cfg.Cause == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, annotationTimeout)
	defer cancel()

	failed := slices.DeleteFunc(slices.Collect(s.Jobs(b.ID)), func(j *fsm.Job) bool { return !failsBuild(j) })
	slices.SortStableFunc(failed, func(a, b *fsm.Job) int { return a.EndedAt.Compare(b.EndedAt) })
	for _, j := range failed[:min(len(failed), maxCauses)] {
		if cause := nt.cfg.Cause(ctx, s, j); cause != "" {
			r.line("\nCause in %s:", code(j.Name))
			r.block(display.Truncate(cause, maxCauseBytes))
		}
	}
}

// explainCommentResult adds the operation and the probable fix to the result of a comment that the forge refused.
func explainCommentResult(target *fsm.NotificationTarget, result fsm.DeliveryResult) fsm.DeliveryResult {
	if result.Fate == fsm.Rejected {
		result.Text = "comment on a pull request: " + result.Text
		if result.Code == http.StatusForbidden || result.Code == http.StatusNotFound {
			result.Text += "; it needs the permission " + commentPermissions[target.Kind]
		}
	}
	return result
}
