package apiproxy

// This file lists the files of a pull request on Gitea and Forgejo as GitHub does. Those forges name the changes
// differently and ignore per_page, so an action that selects jobs by the changed files would miss some.

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	pullFilesPath = lazyregexp.New(`/repos/[^/]+/[^/]+/pulls/\d+/files$`)
	// actionForChanges matches the names of the actions that are likely to list the files of a pull request.
	actionForChanges = lazyregexp.New(`(?i)^\S*(paths?-filter|change|labeler|diff)\S*@\S+$`)
)

// gitHubStatuses has the statuses that differ. A binary file is "unchanged", because none of its lines has changed.
var gitHubStatuses = map[string]string{"changed": "modified", "unchanged": "modified", "deleted": "removed"}

// mayListPullFiles reports whether a process appears to need servePullFiles.
func (p *Proxy) mayListPullFiles(command string, env variables) bool {
	return p.isGitea() && (actionForChanges.MatchString(command) || strings.Contains(env["INPUT_SCRIPT"], ".listFiles"))
}

func (p *Proxy) servePullFiles(w http.ResponseWriter, r *http.Request, root string) {
	page, err := p.readPage(r, url.Values{}, func(listEntry) bool { return false })
	if err == nil {
		err = p.addPreviousNames(r, page.entries)
	}
	if err != nil {
		writeListError(w, "list the changed files", err)
		return
	}

	for _, f := range page.entries {
		if status, differs := gitHubStatuses[f.text("status")]; differs {
			f.set("status", status)
		}
	}
	writePage(w, r, root, page)
}

// addPreviousNames completes the renamed files from the diff. Only newer versions list their previous names.
func (p *Proxy) addPreviousNames(r *http.Request, files []listEntry) error {
	renamed := make(map[string]listEntry)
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
