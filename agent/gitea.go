package agent

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

const forgeGitea = "gitea"

// giteaEvent holds the fields that narwhal uses from Gitea and Forgejo events. They resemble GitHub's, except for
// branch deletions and some action names.
type giteaEvent struct {
	Repo   giteaRepo `json:"repository"`
	Sender giteaUser `json:"sender"`

	// Push and delete events.
	Ref     string `json:"ref"`
	RefType string `json:"ref_type"`
	Before  string `json:"before"`
	After   string `json:"after"` // for an annotated tag, the SHA of the tag object
	Head    struct {
		ID      string    `json:"id"`
		Message string    `json:"message"`
		Author  giteaUser `json:"author"`
	} `json:"head_commit"`

	// Pull request events.
	Action string `json:"action"`
	Number int    `json:"number"`
	Pull   struct {
		Title     string      `json:"title"`
		User      giteaUser   `json:"user"`
		Head      giteaBranch `json:"head"`
		Base      giteaBranch `json:"base"`
		State     string      `json:"state"`
		Flow      int         `json:"flow"` // 1 for AGit; only newer versions of Forgejo send it
		Merged    bool        `json:"merged"`
		MergeBase string      `json:"merge_base"`
	} `json:"pull_request"`
	Changes struct {
		Base struct {
			From string `json:"from"` // set only if the edit changed the base branch
		} `json:"ref"`
	} `json:"changes"`
}

type giteaRepo struct {
	Name     string `json:"full_name"`
	CloneURL string `json:"clone_url"`
}

type giteaUser struct {
	Login    string `json:"login"`
	Username string `json:"username"`
	Name     string `json:"name"`
}

type giteaBranch struct {
	Label string    `json:"label"`
	Ref   string    `json:"ref"`
	SHA   string    `json:"sha"`
	Repo  giteaRepo `json:"repo"` // empty if the repository was deleted
}

func (u *giteaUser) displayName() string { return author(u.Login, u.Username, u.Name) }

func parseGitea(kind string, text []byte) (parsedEvent, error) {
	var e giteaEvent
	switch kind {
	case "push", "delete", "pull_request":
	case activity.Release, activity.IssueComment, activity.Issues:
		return parseHubEvent(kind, text)
	case "create":
		return parsedEvent{ignored: "create events are ignored; the push event reports the new branch or tag"}, nil
	default:
		return parsedEvent{ignored: "events of type " + oneLine(kind, 40) + " do not start builds"}, nil
	}
	if err := json.Unmarshal(text, &e); err != nil {
		return parsedEvent{}, err
	}
	switch {
	case kind == "pull_request":
		return parseHubPullRequest(text, e.pullRequest(), e.Changes.Base.From != "")
	case kind == "delete" && e.RefType == "branch":
		return refDeleted(e.Repo.Name, "refs/heads/"+e.Ref, ""), nil
	case kind == "delete" && e.RefType == "tag":
		return refDeleted(e.Repo.Name, "refs/tags/"+e.Ref, ""), nil
	case kind == "delete":
		return parsedEvent{ignored: "the event deleted a " + oneLine(e.RefType, 40)}, nil
	case nonZeroSHA(e.After) == "":
		return refDeleted(e.Repo.Name, e.Ref, e.Before), nil
	}
	return refPushed(fsm.Commit{
		Repo: e.Repo.Name, CloneURL: e.Repo.CloneURL, SHA: firstNonEmpty(e.Head.ID, e.After), Ref: e.Ref, Before: nonZeroSHA(e.Before),
		Message: oneLine(e.Head.Message, maxMessage), Author: e.Head.Author.displayName(), Previous: validSHA(e.Before),
		Pusher: e.Sender.displayName(),
	}), nil
}

// pullRequest returns the pull request's head commit, to be fetched from the base repository.
func (e *giteaEvent) pullRequest() fsm.Commit {
	p := &e.Pull
	if p.Merged { // the base is now the result of the merge, so it would show no changed files
		p.Base.SHA = validSHA(p.MergeBase)
	}

	// After the branch is deleted, the ref is that of the pull request, and only the label has the branch's name. A pull
	// request from AGit has a label only in the versions that send the flow.
	hadBranch := p.State == activity.Closed && p.Head.Label != "" && p.Flow == 0
	if hadBranch && strings.HasPrefix(p.Head.Ref, "refs/pull/") {
		p.Head.Ref = p.Head.Label
	}

	return fsm.Commit{
		Repo: e.Repo.Name, CloneURL: e.Repo.CloneURL, SHA: p.Head.SHA, Event: fsm.EventPullRequest,
		Ref: "refs/pull/" + strconv.Itoa(e.Number) + "/head", PullRequest: e.Number, Base: p.Base.Ref, Before: nonZeroSHA(p.Base.SHA),
		Message: oneLine(p.Title, maxMessage), Author: p.User.displayName(),
		Previous: validSHA(e.Before), Reopened: e.Action == "reopened", SourceBranch: sourceBranch(p.Head.Ref),
		Pusher: e.Sender.displayName(),
		// A deleted head repository also counts as a fork. So does a head that is no branch: a user who may only read the
		// repository can create one by pushing to refs/for/BRANCH (AGit).
		Fork: !strings.EqualFold(p.Head.Repo.Name, e.Repo.Name) || strings.HasPrefix(p.Head.Ref, "refs/pull/"),
	}
}
