package forgetest

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Status is a commit status that the forge accepted.
type Status struct {
	Project     string `json:"-"`
	SHA         string `json:"-"`
	State       string `json:"state"`
	TargetURL   string `json:"target_url"`
	Description string `json:"description"`
	Context     string `json:"context"`
	Name        string `json:"name"` // GitLab's name for Context
	Ref         string `json:"ref"`

	appID int64 // of the GitHub App that set it, if any
}

// Statuses returns the accepted statuses of a commit, oldest first.
func (f *Forge) Statuses(sha string) (all []Status) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.statuses {
		if s.SHA == sha {
			all = append(all, s)
		}
	}
	return all
}

var shaPattern = regexp.MustCompile(`^[0-9a-f]{40}$`)

// hasCommit reports whether the project has a commit. A project without a git repository has every valid SHA.
func (c *call) hasCommit(sha string) bool {
	if !shaPattern.MatchString(sha) || strings.Trim(sha, "0") == "" {
		return false
	}
	dir := c.gitDir(c.project)
	if _, err := os.Stat(dir); err != nil {
		return true
	}
	if _, err := os.Stat(filepath.Join(dir, "objects", sha[:2], sha[2:])); err == nil { // saves a process
		return true
	}
	return exec.Command("git", "--git-dir", dir, "cat-file", "-e", sha).Run() == nil
}

func (c *call) getCommit() {
	sha := c.r.PathValue("sha")
	if head, ok := c.pullRequestHead(sha); ok {
		c.send(http.StatusOK, head)
	} else if c.hasCommit(sha) {
		c.send(http.StatusOK, object{"sha": sha})
	} else {
		c.fail(http.StatusNotFound, sha)
	}
}

func (c *call) createStatus() {
	var s Status
	if !c.decode(&s) {
		return
	}
	s.Project, s.SHA = c.project, c.r.PathValue("sha")
	if c.Kind == "gitlab" {
		s.Context, s.Ref = s.Name, cmp.Or(s.Ref, c.newestPipeline(s.SHA))
	}
	switch {
	case c.hasCommit(s.SHA):
	case c.Kind == "gitea": // only an admin of the forge gets the cause of an internal error
		c.fail(http.StatusInternalServerError, "")
		return
	default:
		c.fail(http.StatusUnprocessableEntity, "No commit found for SHA: "+s.SHA)
		return
	}
	if code, message := c.validate(&s); message != "" {
		c.fail(code, message)
		return
	}
	if c.user.Login == AppLogin {
		s.appID = c.App.ID
	}
	c.statuses = append(c.statuses, s)
	c.send(http.StatusCreated, s)
}

// newestPipeline returns the ref that GitLab gives to a status without one. A commit has a pipeline for each ref, which
// the first status of that ref creates.
func (f *Forge) newestPipeline(sha string) (ref string) {
	seen := map[string]bool{}
	for _, s := range f.statuses {
		if s.SHA == sha && !seen[s.Ref] {
			seen[s.Ref], ref = true, s.Ref
		}
	}
	return ref
}

// maxGitHubStatuses is GitHub's limit for one commit and name.
const maxGitHubStatuses = 1000

// countStatuses returns the number of statuses with the project, commit and name of s.
func (f *Forge) countStatuses(s *Status) (n int) {
	for _, old := range f.statuses {
		if old.Project == s.Project && old.SHA == s.SHA && old.Context == s.Context {
			n++
		}
	}
	return n
}

var validStates = map[string][]string{
	"github": {"error", "failure", "pending", "success"},
	"gitlab": {"pending", "running", "success", "failed", "canceled", "skipped"},
	"gitea":  {"pending", "success", "error", "failure", "warning"},
}

func (f *Forge) validate(s *Status) (status int, message string) {
	maxDescription := map[string]int{"github": 140, "gitlab": 255, "gitea": 1 << 16}[f.Kind]
	switch {
	case !slices.Contains(validStates[f.Kind], s.State):
		return http.StatusUnprocessableEntity, "state does not have a valid value"
	case utf8.RuneCountInString(s.Description) > maxDescription:
		return http.StatusUnprocessableEntity, fmt.Sprintf("description is too long (maximum is %d characters)", maxDescription)
	case f.Kind == "github" && strings.ContainsFunc(s.Context+s.Description, func(r rune) bool { return r > 0xFFFF }):
		return http.StatusUnprocessableEntity, "context or description contains a four-byte character"
	case f.Kind == "github" && f.countStatuses(s) >= maxGitHubStatuses:
		return http.StatusUnprocessableEntity, "the commit has the maximum number of statuses with this context"
	case strings.ContainsRune(s.Description, 0):
		return http.StatusUnprocessableEntity, "description contains a NUL"
	}
	if f.Kind == "gitlab" && (s.State == "pending" || s.State == "running") {
		for _, previous := range slices.Backward(f.statuses) {
			if previous.SHA != s.SHA || previous.Context != s.Context || previous.Ref != s.Ref {
				continue
			}
			if previous.State == s.State { // GitLab rejects a transition to the current state
				return http.StatusBadRequest, fmt.Sprintf("Cannot transition status via :x from :%s (Reason(s): Status cannot transition via \"x\")", s.State)
			}
			break
		}
	}
	return http.StatusCreated, ""
}
