package event

// This file reads and completes the record of a build's event, which is fsm.Commit.Payload.

import (
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/payload"
)

// gitCommitKey is the member of a payload that has the head commit according to git.
const gitCommitKey = "narwhal_head_commit"

// record is the unpacked payload of a build.
type record struct {
	// sent has the members of github.event that come from the webhook or from git.
	sent       expr.Value
	hasWebhook bool
	omitted    string // see payload.Unpack
	// lacksCommits is true if the forge has listed only some commits of the push.
	lacksCommits bool
	// gitCommit is the head_commit of a push or a workflow_run according to git, or null.
	gitCommit expr.Value
}

func recordOf(c fsm.Commit) record {
	if len(c.Payload) == 0 {
		return record{}
	}

	stored, omitted, _ := payload.Unpack(c.Payload) // Warning reports the error
	hook := payload.Without(stored, gitCommitKey, payload.CatchUpKey)
	r := record{sent: inGitHubForm(hook, c), omitted: omitted}
	r.hasWebhook = hook.Len() > 0 && stored.Get(payload.CatchUpKey).IsNull()

	total := max(hook.Get("total_commits").Float(), hook.Get("total_commits_count").Float()) // Gitea, GitLab
	r.lacksCommits = total > float64(hook.Get("commits").Len())

	r.gitCommit = stored.Get(gitCommitKey)
	if !r.gitCommit.IsNull() && Name(c) == Push {
		r.sent = r.sent.With("head_commit", r.gitCommit)
	}

	// If a webhook was lost, the build of the new head has the webhook of an earlier one.
	if pull := r.sent.Get("pull_request"); pull.Kind() == expr.Object && c.Activity == nil {
		r.sent = r.sent.With("pull_request", pull.With("head", pull.Get("head").With("sha", expr.Str(c.SHA))))
	}
	return r
}

func inGitHubForm(hook expr.Value, c fsm.Commit) expr.Value {
	if c.Forge == string(fsm.KindGitea) {
		hook = fromGitea(hook, c.SourceBranch)
	}

	switch {
	case !hook.Get("object_kind").IsNull():
		return fromGitLab(hook, c)
	case c.Action != "": // Gitea has other names
		return hook.With("action", expr.Str(c.Action))
	case !hook.Get("compare_url").IsNull():
		return hook.With("compare", hook.Get("compare_url"))
	}
	return hook
}

// MayLackLabels reports whether c.Labels has reached its limit.
func MayLackLabels(c fsm.Commit) bool { return len(c.Labels) >= activity.MaxNames }

// Labels returns all labels of the pull request or issue.
func Labels(c fsm.Commit) []string {
	sent := recordOf(c).sent
	for _, key := range []string{"issue", "pull_request"} {
		var names []string
		for _, label := range sent.Get(key, "labels").Items() {
			names = append(names, label.Get("name").String())
		}
		if len(names) > len(c.Labels) {
			return names
		}
	}
	return c.Labels
}

// MissingHeadCommit returns the SHA of the event's head_commit if the payload of c does not describe it, or else "".
func MissingHeadCommit(c fsm.Commit) string {
	switch {
	case c.Activity != nil && c.Activity.Run != nil && recordOf(c).gitCommit.IsNull():
		return c.Activity.Run.SHA
	case Name(c) == Push && recordOf(c).sent.Get("head_commit").IsNull():
		return c.SHA
	}
	return ""
}

// WithHeadCommit returns the payload of c with the facts in the commit's git object.
func WithHeadCommit(c fsm.Commit, object string) []byte {
	headers, message, _ := strings.Cut(object, "\n\n")
	head := texts("message", strings.TrimRight(message, "\n"))

	for line := range strings.SplitSeq(headers, "\n") {
		key, value, _ := strings.Cut(line, " ")
		name, rest, _ := strings.Cut(value, " <")
		email, date, _ := strings.Cut(rest, "> ")

		switch key {
		case "tree":
			head = head.With("tree_id", expr.Str(value))
		case "author", "committer":
			head = head.With(key, texts("name", name, "email", email))
		}
		if at, ok := parseGitDate(date); ok && key == "committer" {
			head = head.With("timestamp", expr.Str(at.Format(time.RFC3339)))
		}
	}
	return payload.With(c.Payload, gitCommitKey, head)
}

// parseGitDate parses a date such as "1700000000 +0100".
func parseGitDate(date string) (_ time.Time, ok bool) {
	digits, offset, _ := strings.Cut(date, " ")
	seconds, err := strconv.ParseInt(digits, 10, 64)
	zone, zoneErr := time.ParseInLocation("-0700", offset, time.UTC)
	return time.Unix(seconds, 0).In(zone.Location()), err == nil && zoneErr == nil
}
