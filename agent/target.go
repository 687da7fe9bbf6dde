package agent

// This file finds the repository that a forge's webhook is for, which need not have the name in the webhook.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/origin"
)

// MoveRequest asks the leader to follow a rename or transfer that a webhook reports.
type MoveRequest struct {
	From  string       `json:"from"` // the repository with whose secret the webhook is signed
	Claim origin.Claim `json:"claim"`
	// SameSecret is true if that secret is also the one for the claimed name.
	SameSecret bool `json:"same_secret,omitempty"`
}

// Move sends a MoveRequest to the leader. The error wraps ErrBadCommit if the leader rejects it.
func (q LeaderQueue) Move(ctx context.Context, move MoveRequest) error {
	_, err := q.submit(ctx, LeaderRequest{Move: &move})
	return err
}

// forgeRepo holds the description of a repository in the payload of any forge.
type forgeRepo struct {
	ID            int64  `json:"id"`
	DefaultBranch string `json:"default_branch"`
	CloneURL      string `json:"clone_url"`        // GitHub and Gitea
	HTTPURL       string `json:"git_http_url"`     // GitLab
	IsFork        *bool  `json:"fork"`             // GitHub and Gitea
	Private       *bool  `json:"private"`          // GitHub and Gitea
	Visibility    *int   `json:"visibility_level"` // GitLab
}

// gitlabPublic is the visibility level of a public project.
const gitlabPublic = 20

// describedRepo returns the repository that a delivery describes. The facts are those that are valid.
func (h *Hooks) describedRepo(forge *provider, d *inbox.Delivery, body []byte,
) (claim origin.Claim, facts fsm.RepoFacts) {
	text, err := payload(d.Type, body)
	if err != nil {
		return claim, facts
	}
	var e struct {
		Repository forgeRepo `json:"repository"`
		Project    forgeRepo `json:"project"`
	}
	_ = json.Unmarshal(text, &e) // the forge's parser reports a malformed payload
	repo := e.Repository
	if forge.name == forgeGitLab {
		repo, repo.CloneURL = e.Project, e.Project.HTTPURL
	}
	if repo.ID > 0 {
		facts.ID = strconv.FormatInt(repo.ID, 10)
	}
	if checkRef("default_branch", "refs/heads/"+repo.DefaultBranch) == nil {
		facts.DefaultBranch = repo.DefaultBranch
	}

	if repo.IsFork != nil {
		facts.IsFork = strconv.FormatBool(*repo.IsFork)
	}
	if repo.Visibility != nil {
		repo.Private = new(*repo.Visibility != gitlabPublic)
	}
	if repo.Private != nil {
		facts.Private = strconv.FormatBool(*repo.Private)
	}

	claim.Name = oneLine(forge.repo(text), maxRepo)
	if checkRepo(claim.Name) == nil && checkURL(repo.CloneURL, knownProtocols) == nil {
		claim.CloneURL, claim.ForgeID = repo.CloneURL, facts.ID
		isWeb := strings.HasPrefix(claim.CloneURL, "https://") ||
			strings.HasPrefix(claim.CloneURL, "http://") && slices.Contains(h.config.Protocols, "http")
		claim.KnownForge = isWeb && h.checkLocation(forge, fsm.Commit{Repo: claim.Name, CloneURL: claim.CloneURL}) == nil
	}
	return claim, facts
}

// checkFacts validates the facts in a commit from the queue.
func checkFacts(f fsm.RepoFacts) error {
	if f.DefaultBranch != "" {
		if err := checkRef("default_branch", "refs/heads/"+f.DefaultBranch); err != nil {
			return err
		}
	}
	for _, flag := range []string{f.IsFork, f.Private} {
		if flag != "" && flag != "true" && flag != "false" {
			return invalidField("repo_facts", flag, "want true or false")
		}
	}
	return checkText("repo_facts.id", f.ID, maxDeliveryID)
}

func (h *Hooks) resolve(ctx context.Context, claim origin.Claim) (origin.Target, error) {
	if h.config.Resolve == nil || claim.CloneURL == "" {
		return origin.Target{Name: claim.Name}, nil
	}
	return h.config.Resolve(ctx, claim)
}

// verifyTarget checks a delivery's signature with the secret of the repository that it is for, and sets d.Repo to that
// repository. named is the result of forRepo for the name in the delivery. It returns the result of forRepo for d.Repo.
//
// A webhook that has another repository's ID but not its secret is a webhook of the repository that it names.
func (h *Hooks) verifyTarget(ctx context.Context, named *Hooks, header http.Header, forge *provider, d *inbox.Delivery,
	body []byte,
) (*Hooks, error) {
	if forge.name == "" { // POST /commit
		return named, named.verify(header, forge, body, d.Repo, d.At)
	}
	claim, _ := h.describedRepo(forge, d, body)
	target, err := h.resolve(ctx, claim)
	if err != nil {
		return nil, err
	}
	if target.Name != d.Repo {
		scoped, _, err := h.forRepo(ctx, target.Name)
		if err != nil {
			return nil, err
		}
		if scoped.verify(header, forge, body, target.Name, d.At) == nil {
			d.Repo = target.Name
			return scoped, nil
		}
		if target.Move == (origin.Move{}) { // the sender is unknown, so the error does not name the target
			return nil, httpErrorf(http.StatusForbidden,
				"the signature or token does not match the secret of the repository at the URL of %q", d.Repo)
		}
	}
	return named, named.verify(header, forge, body, d.Repo, d.At)
}

// toTarget makes the event of a verified delivery an event of the repository that the delivery is for. It follows any
// rename that the delivery reports.
func (h *Hooks) toTarget(ctx context.Context, forge *provider, d *inbox.Delivery, event parsedEvent, claim origin.Claim,
) (parsedEvent, error) {
	target, err := h.resolve(ctx, claim)
	switch {
	case err != nil:
		return event, err
	case target.Name == d.Repo, slices.Contains(target.FormerNames, d.Repo):
	case d.Repo == claim.Name:
		target = origin.Target{Name: claim.Name}
	default:
		return event, httpErrorf(http.StatusConflict,
			"the webhook is signed for %s, which is no longer the repository at its URL; redeliver it from the forge", d.Repo)
	}
	if target.Refusal != "" {
		return event, httpErrorf(http.StatusConflict, "%s", target.Refusal)
	}
	// The webhook's URL is not used for an added repository, so its host need not be a known one.
	var hostErr error
	if event.deleted == nil {
		hostErr = h.checkHost(forge, event.commit)
	}
	if target.Move != (origin.Move{}) && h.config.Move != nil && (hostErr == nil || target.CloneURL != "") {
		if target, event.warning, err = h.follow(ctx, target, claim); err != nil {
			return event, err
		}
	}
	if target.CloneURL == "" && hostErr != nil {
		if event.warning != "" {
			hostErr = fmt.Errorf("%w; %s", hostErr, event.warning)
		}
		return event, hostErr
	}
	event.retarget(target)
	return event, nil
}

// follow moves a repository to the claimed location. If the leader rejects that, the webhook is for a separate
// repository, provided that its signature is valid for that one. The warning then says how to move it.
func (h *Hooks) follow(ctx context.Context, target origin.Target, claim origin.Claim,
) (_ origin.Target, warning string, _ error) {
	named, _, err := h.forRepo(ctx, claim.Name)
	if err != nil {
		return target, "", err
	}
	sameSecret := named.config.secretFor(claim.Name) == h.config.secretFor(target.Name)
	err = h.config.Move(ctx, MoveRequest{From: target.Name, Claim: claim, SameSecret: sameSecret})
	switch {
	case err == nil:
		h.log.Info("repository moved at its forge", "repo", target.Name, "new_path", claim.Name)
		return origin.Target{Name: target.Move.Name, CloneURL: target.Move.CloneURL}, "", nil
	case !errors.Is(err, ErrBadCommit):
		return target, "", err
	}
	warning = fmt.Sprintf("%s; if %s is now %s, run `narwhal repo rename` and `narwhal repo set --clone-url`",
		withoutPrefix(err), target.Name, claim.Name)
	switch {
	case target.Name == claim.Name:
	case sameSecret:
		target = origin.Target{Name: claim.Name}
		warning += " after you have removed the new repository"
	default:
		return target, "", httpErrorf(http.StatusForbidden, "%s, then replay the webhook", warning)
	}
	h.log.Warn("did not follow a rename", "repo", claim.Name, "reason", warning)
	return target, warning, nil
}

func withoutPrefix(err error) string {
	return strings.TrimPrefix(err.Error(), ErrBadCommit.Error()+": ")
}

// retarget makes an event that of the target repository.
func (e *parsedEvent) retarget(t origin.Target) {
	if e.deleted != nil {
		e.deleted.Repo = t.Name
		return
	}
	e.commit.Repo, e.commit.CloneURL = t.Name, firstNonEmpty(t.CloneURL, e.commit.CloneURL)
	if t.Elsewhere {
		e.commit.Facts = fsm.RepoFacts{}
	}
}
