package apiproxy

// This file lists the files of a pull request on Gitea and Forgejo as GitHub does. Those forges name the changes
// differently and ignore per_page, so an action that selects jobs by the changed files would miss some.

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const giteaAPIPath = "/api/v1"

// GitHub's sizes of a page.
const (
	defaultPageSize = 30
	maxPageSize     = 100
)

var (
	pullFilesPath = lazyregexp.New(`/repos/[^/]+/[^/]+/pulls/\d+/files$`)
	// actionForChanges matches the names of the actions that are likely to list the files of a pull request.
	actionForChanges = lazyregexp.New(`(?i)^\S*(paths?-filter|change|labeler|diff)\S*@\S+$`)
)

// gitHubStatuses has the statuses that differ. A binary file is "unchanged", because none of its lines has changed.
var gitHubStatuses = map[string]string{"changed": "modified", "unchanged": "modified", "deleted": "removed"}

// changedFile is an entry of the list. It keeps the members that are unknown here.
type changedFile map[string]json.RawMessage

func (f changedFile) text(key string) (value string) {
	_ = json.Unmarshal(f[key], &value) // a missing member is empty
	return value
}

func (f changedFile) set(key, value string) {
	f[key], _ = json.Marshal(value) // it cannot fail
}

// statusError is a status of the forge other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("the forge responded with %d", int(e)) }

func (p *Proxy) isGitea() bool { return strings.HasSuffix(p.API.Path, giteaAPIPath) }

// mayListPullFiles reports whether a process appears to need servePullFiles.
func (p *Proxy) mayListPullFiles(command string, env variables) bool {
	return p.isGitea() && (actionForChanges.MatchString(command) || strings.Contains(env["INPUT_SCRIPT"], ".listFiles"))
}

// asksForPullFiles reports whether a request is for servePullFiles. A client of the forge's own API does not ask for
// GitHub's media type.
func (p *Proxy) asksForPullFiles(r *http.Request) bool {
	wantsGitHub := strings.Contains(r.Header.Get("Accept"), "application/vnd.github")
	return p.isGitea() && wantsGitHub && r.Method == http.MethodGet && pullFilesPath.MatchString(r.URL.Path)
}

func (p *Proxy) servePullFiles(w http.ResponseWriter, r *http.Request, root string) {
	query := r.URL.Query()
	size := min(positive(query.Get("per_page"), defaultPageSize), maxPageSize)
	page := positive(query.Get("page"), 1)

	files, hasMore, err := p.readPullFiles(r, (page-1)*size, page*size)
	if err == nil {
		err = p.addPreviousNames(r, files)
	}
	if err != nil {
		status, _ := errors.AsType[statusError](err)
		writeResponse(w, channel.APIError(cmp.Or(int(status), http.StatusBadGateway), "list the changed files: %v", err))
		return
	}

	for _, f := range files {
		if status, differs := gitHubStatuses[f.text("status")]; differs {
			f.set("status", status)
		}
	}

	response := channel.APIResponse{Status: http.StatusOK}
	response.Body, _ = json.Marshal(files) // the members are valid JSON
	if hasMore {
		query.Set("page", strconv.Itoa(page+1))
		response.Link = fmt.Sprintf(`<%s%s?%s>; rel="next"`, root, r.URL.EscapedPath(), query.Encode())
	}
	writeResponse(w, response)
}

func positive(text string, byDefault int) int {
	if n, err := strconv.ParseUint(text, 10, 16); err == nil && n > 0 {
		return int(n)
	}
	return byDefault
}

// readPullFiles returns the files from one index up to another. It starts at the first page, because the forge's
// settings limit the size of a page.
func (p *Proxy) readPullFiles(r *http.Request, from, to int) (_ []changedFile, hasMore bool, _ error) {
	all := []changedFile{}
	hasMore = true

	for page := 1; hasMore && len(all) < to; page++ {
		var files []changedFile
		path := fmt.Sprintf("%s?limit=%d&page=%d", r.URL.EscapedPath(), maxPageSize, page)
		err := p.readForge(r, path, func(response *http.Response) error {
			hasMore = strings.Contains(response.Header.Get("Link"), `rel="next"`)
			return json.NewDecoder(response.Body).Decode(&files)
		})
		if err != nil {
			return nil, false, err
		}

		all = append(all, files...)
		hasMore = hasMore && len(files) > 0
	}
	return all[min(from, len(all)):min(to, len(all))], hasMore || len(all) > to, nil
}

// addPreviousNames completes the renamed files from the diff. Only newer versions list their previous names.
func (p *Proxy) addPreviousNames(r *http.Request, files []changedFile) error {
	renamed := make(map[string]changedFile)
	for _, f := range files {
		if f.text("status") == "renamed" && f.text("previous_filename") == "" {
			renamed[f.text("filename")] = f
		}
	}
	if len(renamed) == 0 {
		return nil
	}

	path := strings.TrimSuffix(r.URL.EscapedPath(), "/files") + ".diff"
	return p.readForge(r, path, func(response *http.Response) error {
		return readRenames(response.Body, func(from, to string) {
			if f, ok := renamed[to]; ok {
				f.set("previous_filename", from)
			}
		})
	})
}

// readRenames calls found for each rename in a diff of git.
func readRenames(diff io.Reader, found func(from, to string)) error {
	const maxLine = 32 << 10 // enough for a quoted path

	lines := bufio.NewReaderSize(diff, maxLine)
	var from string
	for {
		line, isCut, err := lines.ReadLine()
		if name, ok := strings.CutPrefix(string(line), "rename from "); ok {
			from = unquotePath(name)
		} else if name, ok := strings.CutPrefix(string(line), "rename to "); ok {
			found(from, unquotePath(name))
		}

		for isCut {
			_, isCut, err = lines.ReadLine()
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func unquotePath(name string) string {
	if path, err := strconv.Unquote(name); err == nil && name[0] == '"' {
		return path
	}
	return name
}

// readForge gets a path of the API's host, with the credentials of the client's request.
func (p *Proxy) readForge(r *http.Request, path string, read func(*http.Response) error) error {
	request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, p.apiRoot()+path, nil)
	if err != nil {
		return err
	}
	request.Header["Authorization"] = r.Header.Values("Authorization")

	client := http.Client{Transport: p.transport(r.Context())}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode != http.StatusOK {
		return statusError(response.StatusCode)
	}
	return read(response)
}
