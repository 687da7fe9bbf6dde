package agent

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/google/go-github/v74/github"

	"github.com/codepr/narwhal/fsm"
)

const forgeGitHub = "github"

// readGitHub reads a GitHub webhook.
func readGitHub(kind string, text []byte) (verdict, error) {
	switch kind {
	case "push", "pull_request", "merge_group":
	case "ping":
		return verdict{ignored: "ping: the webhook works"}, nil
	case "create":
		return verdict{ignored: "create: the push event tells of the new branch or tag"}, nil
	default:
		return verdict{ignored: "events of kind " + line(kind, 40) + " build nothing"}, nil
	}
	event, err := github.ParseWebHook(kind, text)
	if err != nil {
		return verdict{}, err
	}
	switch e := event.(type) {
	case *github.PushEvent:
		return fromPush(e), nil
	case *github.PullRequestEvent:
		return fromPullRequest(e), nil
	case *github.MergeGroupEvent:
		return fromMergeGroup(e), nil
	default: // of "null"
		return verdict{}, nil
	}
}

// namedRepo is the repository that a payload says it is about. A webhook of an
// organization names none in its ping: that is signed with the secret for
// "organization/".
func namedRepo(text []byte) string {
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

func fromPush(e *github.PushEvent) verdict {
	sha, repo := e.GetAfter(), e.GetRepo()
	if e.GetDeleted() || sha != "" && known(sha) == "" {
		return gone(repo.GetFullName(), e.GetRef(), e.GetBefore())
	}
	head := e.GetHeadCommit()
	return pushed(fsm.Commit{
		Repo: repo.GetFullName(), CloneURL: repo.GetCloneURL(), Ref: e.GetRef(), Before: known(e.GetBefore()),
		Previous: validSHA(e.GetBefore()),
		SHA:      either(head.GetID(), sha), // after is the tag object where an annotated tag was pushed
		Message:  line(head.GetMessage(), maxMessage), Author: author(head.GetAuthor().GetLogin(), head.GetAuthor().GetName()),
	})
}

// gone is the end of a branch; that of anything else builds nothing.
func gone(repo, ref, head string) verdict {
	if branch, ok := strings.CutPrefix(ref, "refs/heads/"); ok {
		return verdict{deleted: &Deletion{Repo: repo, Branch: branch, Head: known(head)}}
	}
	return verdict{ignored: "the push deleted " + line(ref, maxRef)}
}

// pushed builds what was pushed to a branch or tag.
func pushed(c fsm.Commit) verdict {
	c.Event = fsm.EventPush
	switch {
	case c.Tag() != "":
		c.Event = fsm.EventTag
	case c.Branch() == "":
		return verdict{ignored: "neither a branch nor a tag was pushed, but " + line(c.Ref, maxRef)}
	}
	return verdict{commit: c}
}

// known is empty for the SHA of zeros, which stands for a branch that was not there.
func known(sha string) string {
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

// ignoredEdit is the reason for ignoring an edit of a pull request's title, description or labels.
const ignoredEdit = "the edit changed neither the commits nor the base branch of the pull request"

// fromPullRequest builds a pull request's head. It is fetched from the repository
// that the pull request is for, which has it under refs/pull: nobody can point
// narwhal at another host by opening one.
func fromPullRequest(e *github.PullRequestEvent) verdict {
	switch e.GetAction() {
	case "opened", "synchronize", "reopened":
	case "edited":
		if e.GetChanges().GetBase() == nil {
			return verdict{ignored: ignoredEdit}
		}
	default:
		return verdict{ignored: "pull requests that are " + line(e.GetAction(), 40) + " build nothing"}
	}
	pr := e.GetPullRequest()
	number := e.GetNumber()
	if number == 0 {
		number = pr.GetNumber()
	}
	repo := e.GetRepo().GetFullName()
	return verdict{commit: fsm.Commit{
		Repo: repo, CloneURL: e.GetRepo().GetCloneURL(),
		SHA: pr.GetHead().GetSHA(), Ref: "refs/pull/" + strconv.Itoa(number) + "/head", Event: fsm.EventPullRequest,
		Message: line(pr.GetTitle(), maxMessage), Author: author(pr.GetUser().GetLogin(), pr.GetUser().GetName()),
		PullRequest: number, Base: pr.GetBase().GetRef(), Before: known(pr.GetBase().GetSHA()),
		Previous: validSHA(e.GetBefore()), Reopened: e.GetAction() == "reopened",
		// A head whose repository has been deleted was a fork's, too.
		Fork: !strings.EqualFold(pr.GetHead().GetRepo().GetFullName(), repo),
	}}
}

// queueBranch matches the end of a merge queue's branch, gh-readonly-queue/BASE/pr-NUMBER-SHA.
var queueBranch = regexp.MustCompile(`/pr-([0-9]{1,9})-[0-9a-f]+$`)

// fromMergeGroup builds a merge queue's commit as a pull request for the base branch. GitHub
// requires the same checks of both, so the build needs a pull request's jobs and status name.
// Before stays empty: base_sha is the previous entry of the queue, and a path filter that
// started there would miss the changes of the other pull requests in the group.
func fromMergeGroup(e *github.MergeGroupEvent) verdict {
	if e.GetAction() != "checks_requested" {
		return verdict{ignored: "merge groups that are " + line(e.GetAction(), 40) + " build nothing"}
	}
	group := e.GetMergeGroup()
	c := fsm.Commit{
		Repo: e.GetRepo().GetFullName(), CloneURL: e.GetRepo().GetCloneURL(), Event: fsm.EventPullRequest,
		SHA: group.GetHeadSHA(), Ref: group.GetHeadRef(), Base: strings.TrimPrefix(group.GetBaseRef(), "refs/heads/"),
		Message: line(group.GetHeadCommit().GetMessage(), maxMessage),
		Author:  author(e.GetSender().GetLogin(), group.GetHeadCommit().GetAuthor().GetName()),
	}
	if found := queueBranch.FindStringSubmatch(c.Ref); found != nil {
		c.PullRequest, _ = strconv.Atoi(found[1]) // at most nine digits
	}
	return verdict{commit: c}
}

func author(names ...string) string {
	for _, name := range names {
		if name = line(name, maxAuthor); name != "" {
			return name
		}
	}
	return ""
}
