package apiproxy

// This file reads a list from Gitea or Forgejo, and serves it in GitHub's pages.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const giteaAPIPath = "/api/v1"

// GitHub's sizes of a page.
const (
	defaultPageSize = 30
	maxPageSize     = 100
)

// listEntry is an object of a list. It keeps the members that are unknown here.
type listEntry map[string]json.RawMessage

// text returns the string at a path of members, or "".
func (e listEntry) text(key string, further ...string) (value string) {
	if len(further) > 0 {
		var inner listEntry
		_ = json.Unmarshal(e[key], &inner) // a missing member is empty
		return inner.text(further[0], further[1:]...)
	}

	_ = json.Unmarshal(e[key], &value) // as above
	return value
}

func (e listEntry) set(key, value string) {
	e[key], _ = json.Marshal(value) // it cannot fail
}

// statusError is a status of the forge other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("the forge responded with %d", int(e)) }

func (p *Proxy) isGitea() bool { return strings.HasSuffix(p.API.Path, giteaAPIPath) }

// expectsGitHub reports whether a request to Gitea expects GitHub's response. A client of the forge's own API
// does not ask for GitHub's media type.
func (p *Proxy) expectsGitHub(r *http.Request) bool {
	return p.isGitea() && strings.Contains(r.Header.Get("Accept"), "application/vnd.github")
}

// listPage is the part of a list that a client has asked for.
type listPage struct {
	entries []listEntry
	next    int // the number of the next page, or 0
}

// readPage sends a query to the path of r, and returns the page of r among the entries that are not excluded. It starts at
// the forge's first page, because the forge's settings limit the size of a page.
func (p *Proxy) readPage(r *http.Request, query url.Values, excludes func(listEntry) bool) (listPage, error) {
	size := min(positive(r.URL.Query().Get("per_page"), defaultPageSize), maxPageSize)
	number := positive(r.URL.Query().Get("page"), 1)
	from, to := (number-1)*size, number*size

	all := []listEntry{}
	hasMore := true
	query.Set("limit", strconv.Itoa(maxPageSize))

	for n := 1; hasMore && len(all) < to; n++ {
		var entries []listEntry
		query.Set("page", strconv.Itoa(n))
		err := p.readForge(r, r.URL.EscapedPath()+"?"+query.Encode(), func(response *http.Response) error {
			hasMore = strings.Contains(response.Header.Get("Link"), `rel="next"`)
			return json.NewDecoder(response.Body).Decode(&entries)
		})
		if err != nil {
			return listPage{}, err
		}

		hasMore = hasMore && len(entries) > 0
		all = append(all, slices.DeleteFunc(entries, excludes)...)
	}

	page := listPage{entries: all[min(from, len(all)):min(to, len(all))]}
	if hasMore || len(all) > to {
		page.next = number + 1
	}
	return page, nil
}

func positive(text string, byDefault int) int {
	if n, err := strconv.ParseUint(text, 10, 16); err == nil && n > 0 {
		return int(n)
	}
	return byDefault
}

// writePage responds to r. root is the URL under which the client knows the API's host.
func writePage(w http.ResponseWriter, r *http.Request, root string, page listPage) {
	response := channel.APIResponse{Status: http.StatusOK}
	response.Body, _ = json.Marshal(page.entries) // the members are valid JSON
	if page.next > 0 {
		query := r.URL.Query()
		query.Set("page", strconv.Itoa(page.next))
		response.Link = fmt.Sprintf(`<%s%s?%s>; rel="next"`, root, r.URL.EscapedPath(), query.Encode())
	}
	writeResponse(w, response)
}

// writeListError responds with the forge's status, if there is one.
func writeListError(w http.ResponseWriter, operation string, err error) {
	status, _ := errors.AsType[statusError](err)
	writeResponse(w, channel.APIError(cmp.Or(int(status), http.StatusBadGateway), "%s: %v", operation, err))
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
