package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// commitBody is the body of POST /commit. It has narwhal's own fields and the legacy fields of the original
// narwhal's Commit (id, timestamp, language, repository).
type commitBody struct {
	Repo        string    `json:"repo"`      // such as "acme/api"
	CloneURL    string    `json:"clone_url"` // the URL that git fetches
	Commit      string    `json:"commit"`    // the SHA
	SHA         string    `json:"sha"`       // alias of Commit
	Ref         string    `json:"ref"`       // "refs/heads/main", or "main"
	Event       fsm.Event `json:"event"`     // default: push or tag, depending on Ref
	Message     string    `json:"message"`
	Author      string    `json:"author"`
	PullRequest int       `json:"pull_request"`
	Fork        bool      `json:"fork"`
	Base        string    `json:"base"`
	Before      string    `json:"before"` // base SHA for the list of changed files

	SourceBranch string `json:"source_branch"`

	ID         string          `json:"id"`
	Timestamp  json.RawMessage `json:"timestamp"` // accepted and ignored
	Language   json.RawMessage `json:"language"`  // accepted and ignored
	Repository struct {
		HostingService string `json:"hosting_service"` // "github", "gitlab" or "bitbucket"
		Name           string `json:"name"`
		Branch         string `json:"branch"`
	} `json:"repository"`
}

// legacyHosts maps the legacy hosting_service values to host names.
var legacyHosts = map[string]string{forgeGitHub: "github.com", "gitlab": "gitlab.com", "bitbucket": "bitbucket.org"}

// parseCommit parses the body of POST /commit.
func parseCommit(body []byte) (parsedEvent, error) {
	b, err := decodeCommit(body)
	if err != nil {
		return parsedEvent{}, httpErrorf(http.StatusBadRequest, "cannot parse the body: %s", oneLine(err.Error(), 200))
	}
	c, err := b.commit()
	return parsedEvent{commit: c}, err
}

func decodeCommit(body []byte) (commitBody, error) {
	var b commitBody
	dec := json.NewDecoder(bytes.NewReader(body))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&b); err != nil {
		return b, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return b, httpErrorf(http.StatusBadRequest, "the body contains more than one JSON value")
	}
	return b, nil
}

func (b commitBody) repo() string { return firstNonEmpty(b.Repo, b.Repository.Name) }

// commit returns the commit that the body describes. Its ref is unverified.
func (b commitBody) commit() (fsm.Commit, error) {
	c := fsm.Commit{
		Repo: b.repo(), CloneURL: b.CloneURL, SHA: strings.ToLower(firstNonEmpty(b.Commit, firstNonEmpty(b.SHA, b.ID))),
		Ref: firstNonEmpty(b.Ref, b.Repository.Branch), Event: b.Event, Unverified: true,
		Message: oneLine(b.Message, maxMessage), Author: oneLine(b.Author, maxAuthor),
		PullRequest: b.PullRequest, Fork: b.Fork, Base: b.Base, Before: nonZeroSHA(strings.ToLower(b.Before)),
		SourceBranch: b.SourceBranch,
	}
	service := strings.ToLower(b.Repository.HostingService)
	if host, ok := legacyHosts[service]; ok && c.CloneURL == "" {
		c.CloneURL = "https://" + host + "/" + c.Repo + ".git"
		if service == forgeGitHub {
			c.Forge = forgeGitHub
		}
	}
	if c.Ref == "" && c.PullRequest > 0 {
		c.Ref = "refs/pull/" + strconv.Itoa(c.PullRequest) + "/head"
	}
	if c.Ref != "" && !strings.HasPrefix(c.Ref, "refs/") {
		c.Ref = "refs/heads/" + c.Ref
	}
	if err := matchEventToRef(&c); err != nil {
		return c, err
	}
	if c.Event == fsm.EventPush || c.Event == fsm.EventTag { // for a pull request, before is the base's head
		c.Previous = validSHA(strings.ToLower(b.Before))
	}
	return c, nil
}

// pullRef matches the refs under which forges store a pull request's commits.
var pullRef = lazyregexp.New(`^refs/(?:pull|merge-requests)/([0-9]{1,9})/`)

// matchEventToRef derives a missing event from the ref, and rejects an event or a pull request number that
// contradicts the ref. A ref that is neither a branch nor a tag can hold untrusted code, so it is built as a pull
// request from a fork, unless the request already declares a pull request.
func matchEventToRef(c *fsm.Commit) error {
	isPullRequest := c.Event == fsm.EventPullRequest || c.Event == "" && c.PullRequest > 0
	if found := pullRef.FindStringSubmatch(c.Ref); found != nil {
		number, _ := strconv.Atoi(found[1]) // at most nine digits
		if c.PullRequest != 0 && c.PullRequest != number {
			return invalidField("pull_request", c.PullRequest, "the ref belongs to pull request "+found[1])
		}
		c.PullRequest = number
	}
	switch {
	case c.Event != "" && !slices.Contains(knownEvents, c.Event): // CheckCommit reports it
	case c.Event == fsm.EventTag && c.Tag() == "":
		return invalidField("event", c.Event, "want a ref such as refs/tags/v1 with this event")
	case isPullRequest:
		c.Event = fsm.EventPullRequest
	case c.Branch() == "" && c.Tag() == "":
		c.Event, c.Fork = fsm.EventPullRequest, true
	case c.Event == fsm.EventManual:
	case c.Tag() != "":
		c.Event = fsm.EventTag
	default:
		c.Event = fsm.EventPush
	}
	return nil
}

func firstNonEmpty(a, b string) string {
	if a != "" {
		return a
	}
	return b
}
