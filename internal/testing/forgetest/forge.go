// Package forgetest is a fake of the commit status APIs of GitHub, GitLab and Gitea. It follows their documentation,
// and rejects the requests that they would reject.
package forgetest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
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
}

// Forge serves the API of one kind of forge. Set its fields before the first request.
type Forge struct {
	Kind     string // "github", "gitlab" or "gitea"
	Token    string // the token that may set statuses
	Projects []string

	mu       sync.Mutex
	statuses []Status
	override func(w http.ResponseWriter) // see Override
	requests int
}

// Path returns the path prefix of the API on a self-hosted forge.
func (f *Forge) Path() string {
	return map[string]string{"github": "/api/v3", "gitlab": "/api/v4", "gitea": "/api/v1"}[f.Kind]
}

// Override makes respond handle all requests, for example to simulate an outage. The forge stores no statuses in the
// meantime. A nil function restores normal operation.
func (f *Forge) Override(respond func(w http.ResponseWriter)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.override = respond
}

// SetToken changes the token that may set statuses.
func (f *Forge) SetToken(token string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Token = token
}

// Requests returns the number of requests received, including rejected ones.
func (f *Forge) Requests() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.requests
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

// ServeHTTP implements http.Handler.
func (f *Forge) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	if f.override != nil {
		f.override(w)
		return
	}
	if r.Method == http.MethodGet && r.URL.Path == f.Path()+"/user" {
		if !f.authorized(r.Header) {
			http.Error(w, `{"message":"Bad credentials"}`, http.StatusUnauthorized)
		}
		return
	}
	s, status, message := f.parse(r)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if message != "" {
		_ = json.NewEncoder(w).Encode(map[string]string{"message": message})
		return
	}
	f.statuses = append(f.statuses, s)
	_ = json.NewEncoder(w).Encode(s)
}

// parse reads and validates a request. It returns an empty message if the request is valid.
func (f *Forge) parse(r *http.Request) (s Status, status int, message string) {
	project, sha, ok := f.parsePath(r)
	switch {
	case !ok || r.Method != http.MethodPost:
		return s, http.StatusNotFound, "Not Found"
	case !f.authorized(r.Header):
		return s, http.StatusUnauthorized, "Bad credentials"
	case !slices.Contains(f.Projects, project):
		return s, http.StatusNotFound, "Project Not Found"
	case !shaPattern.MatchString(sha):
		return s, http.StatusUnprocessableEntity, "No commit found for SHA: " + sha
	case !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json"):
		return s, http.StatusUnsupportedMediaType, "want JSON"
	}
	if err := json.NewDecoder(r.Body).Decode(&s); err != nil {
		return s, http.StatusBadRequest, err.Error()
	}
	s.Project, s.SHA = project, sha
	if f.Kind == "gitlab" {
		s.Context = s.Name
	}
	status, message = f.validate(&s)
	return s, status, message
}

// parsePath extracts the project and SHA from the request path. GitLab escapes the project as a single path segment.
func (f *Forge) parsePath(r *http.Request) (project, sha string, ok bool) {
	parts := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), f.Path()+"/"), "/")
	if f.Kind == "gitlab" {
		if len(parts) != 4 || parts[0] != "projects" || parts[2] != "statuses" {
			return "", "", false
		}
		project, err := url.PathUnescape(parts[1])
		return project, parts[3], err == nil
	}
	if len(parts) != 5 || parts[0] != "repos" || parts[3] != "statuses" {
		return "", "", false
	}
	return parts[1] + "/" + parts[2], parts[4], true
}

func (f *Forge) authorized(h http.Header) bool {
	switch f.Kind {
	case "gitlab":
		return h.Get("PRIVATE-TOKEN") == f.Token
	case "gitea":
		return h.Get("Authorization") == "token "+f.Token
	default:
		return h.Get("Authorization") == "Bearer "+f.Token
	}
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
	case f.Kind == "github" && strings.ContainsFunc(s.Description, func(r rune) bool { return utf8.RuneLen(r) == 4 }):
		return http.StatusUnprocessableEntity, "description contains a four-byte character"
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
