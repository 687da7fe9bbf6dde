package web

import (
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
)

// userAPI calls the API as the user who requested a page. Its reads include its earlier writes.
type userAPI struct {
	pages    *Pages
	request  *http.Request
	response http.ResponseWriter // set while a form is submitted
	index    uint64              // of the last write
}

// may reports whether the user may call an API route.
func (u *userAPI) may(method, route string) bool {
	return api.AllowedHere(u.request, method+" "+prefix+route)
}

// read gets the resource at path, which has no query.
func (u *userAPI) read(path string, out any) error {
	_, err := u.pages.api.Do(u.request,
		api.Call{Method: http.MethodGet, Path: prefix + path + "?index=" + strconv.FormatUint(u.index, 10)}, out)
	return err
}

// write makes a call that changes something. body and out may be nil.
func (u *userAPI) write(method, path string, body, out any) error {
	index, err := u.pages.api.Do(u.request, api.Call{Method: method, Path: prefix + path, Body: body}, out)
	u.index = max(u.index, index)
	return err
}

// removeButton returns a button that deletes the resource at path, after a confirmation.
func (u *userAPI) removeButton(target, path, consequence string) *form {
	return &form{
		ID: formID("remove", path), Button: "Remove", Target: target, Confirm: consequence,
		submit: func(values) (outcome, error) { return removed, u.write(http.MethodDelete, path, nil, nil) },
	}
}

// readList returns all items of an API list.
func readList[T any](u *userAPI, list string, query url.Values) ([]T, error) {
	q := url.Values{"index": {strconv.FormatUint(u.index, 10)}}
	maps.Copy(q, query)
	return listAll[T](u.pages, u.request, list, q)
}

// segment escapes a user's text for use as one segment of an API path.
func segment(text string) string {
	if strings.Trim(text, ".") == "" { // "." and ".." would select another route
		return strings.ReplaceAll(text, ".", "%2E")
	}
	return url.PathEscape(text)
}
