package agent

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const forgeGitHub = "github"

// parseGitHub parses a GitHub webhook.
func parseGitHub(kind string, text []byte) (parsedEvent, error) {
	switch kind {
	case "push", "pull_request", "merge_group":
	case activity.Release, activity.IssueComment, activity.Issues:
		return parseHubEvent(kind, text)
	case "ping":
		return parsedEvent{ignored: "ping: the webhook works"}, nil
	case "create":
		return parsedEvent{ignored: "create events are ignored; the push event reports the new branch or tag"}, nil
	default:
		return parsedEvent{ignored: "events of type " + oneLine(kind, 40) + " do not start builds"}, nil
	}
	event, err := github.ParseWebHook(kind, text)
	if err != nil {
		return parsedEvent{}, err
	}
	switch e := event.(type) {
	case *github.PushEvent:
		return fromPush(e), nil
	case *github.PullRequestEvent:
		return parseHubPullRequest(text, fromPullRequest(e), e.GetChanges().GetBase() != nil)
	case *github.MergeGroupEvent:
		return fromMergeGroup(e), nil
	default: // the payload is "null"
		return parsedEvent{}, nil
	}
}

// repoName returns the repository named in a payload. An organization webhook's ping has no repository, so it is
// verified with the secret for "organization/".
func repoName(text []byte) string {
	var named struct {
		Repository struct {
			FullName string `json:"full_name"`
		} `json:"repository"`
		Organization struct {
			Login string `json:"login"`
		} `json:"organization"`
	}
	if json.Unmarshal(text, &named) != nil {
		return ""
	}
	if named.Repository.FullName == "" && named.Organization.Login != "" {
		return named.Organization.Login + "/"
	}
	return named.Repository.FullName
}

func fromPush(e *github.PushEvent) parsedEvent {
	sha, repo := e.GetAfter(), e.GetRepo()
	if e.GetDeleted() || sha != "" && nonZeroSHA(sha) == "" {
		return refDeleted(repo.GetFullName(), e.GetRef(), e.GetBefore())
	}
	head := e.GetHeadCommit()
	return refPushed(fsm.Commit{
		Repo: repo.GetFullName(), CloneURL: repo.GetCloneURL(), Ref: e.GetRef(), Before: nonZeroSHA(e.GetBefore()),
		Previous: validSHA(e.GetBefore()), Pusher: author(e.GetSender().GetLogin(), e.GetPusher().GetName()),
		SHA:     firstNonEmpty(head.GetID(), sha), // for an annotated tag, after is the tag object
		Message: oneLine(head.GetMessage(), maxMessage), Author: author(head.GetAuthor().GetLogin(), head.GetAuthor().GetName()),
	})
}

// refDeleted returns the event for a deleted ref. Refs other than branches and tags are ignored.
func refDeleted(repo, ref, head string) parsedEvent {
	if branch, ok := strings.CutPrefix(ref, "refs/heads/"); ok {
		return parsedEvent{deleted: &Deletion{Repo: repo, Branch: branch, Head: nonZeroSHA(head)}}
	}
	if tag, ok := strings.CutPrefix(ref, "refs/tags/"); ok {
		return parsedEvent{deleted: &Deletion{Repo: repo, Tag: tag}}
	}
	return parsedEvent{ignored: "the push deleted " + oneLine(ref, maxRef)}
}

// refPushed returns the event for a pushed ref. Refs other than branches and tags are ignored.
func refPushed(c fsm.Commit) parsedEvent {
	c.Event = fsm.EventPush
	switch {
	case c.Tag() != "":
		c.Event = fsm.EventTag
	case c.Branch() == "":
		return parsedEvent{ignored: "the pushed ref is neither a branch nor a tag: " + oneLine(c.Ref, maxRef)}
	}
	return parsedEvent{commit: c}
}

// nonZeroSHA returns "" for the all-zero SHA, which means that the ref does not exist, and sha otherwise.
func nonZeroSHA(sha string) string {
	if strings.Trim(sha, "0") == "" {
		return ""
	}
	return sha
}

// validSHA returns sha if it is a full SHA, including the SHA of all zeros, and "" otherwise.
func validSHA(sha string) string {
	if !shaPattern.MatchString(sha) {
		return ""
	}
	return sha
}

// fromPullRequest returns a pull request's head commit. It is fetched from refs/pull in the base repository, so
// opening a pull request can't point narwhal at another host.
func fromPullRequest(e *github.PullRequestEvent) fsm.Commit {
	pr := e.GetPullRequest()
	number := e.GetNumber()
	if number == 0 {
		number = pr.GetNumber()
	}
	repo := e.GetRepo().GetFullName()
	return fsm.Commit{
		Repo: repo, CloneURL: e.GetRepo().GetCloneURL(),
		SHA: pr.GetHead().GetSHA(), Ref: "refs/pull/" + strconv.Itoa(number) + "/head", Event: fsm.EventPullRequest,
		Message: oneLine(pr.GetTitle(), maxMessage), Author: author(pr.GetUser().GetLogin(), pr.GetUser().GetName()),
		PullRequest: number, Base: pr.GetBase().GetRef(), Before: nonZeroSHA(pr.GetBase().GetSHA()),
		Previous: validSHA(e.GetBefore()), Reopened: e.GetAction() == "reopened",
		SourceBranch: sourceBranch(pr.GetHead().GetRef()), Pusher: author(e.GetSender().GetLogin()),
		// A deleted head repository also counts as a fork.
		Fork: !strings.EqualFold(pr.GetHead().GetRepo().GetFullName(), repo),
	}
}

// queueBranch matches the end of a merge queue's branch, gh-readonly-queue/BASE/pr-NUMBER-SHA.
var queueBranch = lazyregexp.New(`/pr-([0-9]{1,9})-[0-9a-f]+$`)

// fromMergeGroup builds a merge queue's commit as a pull request for the base branch. GitHub
// requires the same checks of both, so the build needs a pull request's jobs and status name.
// Before stays empty: base_sha is the previous entry of the queue, and a path filter that
// started there would miss the changes of the other pull requests in the group.
func fromMergeGroup(e *github.MergeGroupEvent) parsedEvent {
	if d, ok := discardedGroup(e); ok {
		return parsedEvent{deleted: &d}
	}
	if e.GetAction() != "checks_requested" {
		return parsedEvent{ignored: "the merge group action " + oneLine(e.GetAction(), 40) + " does not start a build"}
	}
	group := e.GetMergeGroup()
	c := fsm.Commit{
		Repo: e.GetRepo().GetFullName(), CloneURL: e.GetRepo().GetCloneURL(), Event: fsm.EventPullRequest,
		SHA: group.GetHeadSHA(), Ref: group.GetHeadRef(), Base: strings.TrimPrefix(group.GetBaseRef(), "refs/heads/"),
		Message: oneLine(group.GetHeadCommit().GetMessage(), maxMessage),
		Author:  author(e.GetSender().GetLogin(), group.GetHeadCommit().GetAuthor().GetName()),
	}
	if found := queueBranch.FindStringSubmatch(c.Ref); found != nil {
		c.PullRequest, _ = strconv.Atoi(found[1]) // at most nine digits
	}
	return parsedEvent{commit: c}
}

// discardedGroup returns the deletion of a merge group whose result is no longer needed. The commit of a merged group
// is on the base branch, so its remaining jobs still count.
func discardedGroup(e *github.MergeGroupEvent) (_ Deletion, ok bool) {
	head := fsm.Commit{Ref: e.GetMergeGroup().GetHeadRef(), SHA: e.GetMergeGroup().GetHeadSHA()}
	isDiscarded := e.GetAction() == "destroyed" && (e.GetReason() == "dequeued" || e.GetReason() == "invalidated")

	d := Deletion{Repo: e.GetRepo().GetFullName(), Branch: head.Branch(), Head: head.SHA, Dequeued: head.SHA}
	return d, isDiscarded && head.InMergeQueue()
}

func author(names ...string) string {
	for _, name := range names {
		if name = oneLine(name, maxAuthor); name != "" {
			return name
		}
	}
	return ""
}
