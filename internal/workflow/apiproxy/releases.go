package apiproxy

// This file gives the releases of Gitea and Forgejo an upload_url with GitHub's parameters. Without them, Octokit omits the
// name of a file, the forge rejects the upload, and some actions publish the release with only a warning.

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	releasesPath = lazyregexp.New(`/repos/[^/]+/[^/]+/releases(/\d+|/latest|/tags/.+)?$`)
	// actionForReleases matches the names of the actions that are known to need the parameters.
	actionForReleases = lazyregexp.New(`(?i)^\S*/(upload-)?release-action@\S+$`)
	plainUploadURL    = lazyregexp.New(`("upload_url":\s*"[^"{]+)"`)
)

func (p *Proxy) mayUploadToRelease(command string) bool {
	return p.isGitea() && actionForReleases.MatchString(command)
}

// addUploadParameters rewrites a response that has releases.
func addUploadParameters(response *http.Response) error {
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "application/json") {
		return nil
	}

	defer func(body io.Closer) { _ = body.Close() }(response.Body)
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}

	body = []byte(plainUploadURL.ReplaceAllString(string(body), `$1{?name,label}"`))
	response.Body = io.NopCloser(bytes.NewReader(body))
	response.ContentLength = int64(len(body))
	response.Header.Set("Content-Length", strconv.Itoa(len(body)))
	return nil
}
