package bundle

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// invalidNameChars matches the characters that the API rejects in a repository's name.
var invalidNameChars = lazyregexp.New(`[^\pL\pM\pN_.+~@-]+`)

// repoName is the origin's path, such as acme/api, or else the name of the directory.
func repoName(origin, dir string) string {
	path, isFullName := originPath(origin)
	path = strings.TrimSuffix(strings.TrimRight(path, "/"), ".git")
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	if strings.HasPrefix(origin, "/") || strings.HasPrefix(origin, ".") || !slices.ContainsFunc(parts, isName) {
		parts = []string{filepath.Base(dir)}
	}
	if !isFullName {
		parts = parts[max(0, len(parts)-2):]
	}
	for i, part := range parts {
		parts[i] = invalidNameChars.ReplaceAllString(part, "_")
		if i > 0 { // a leading dash is invalid only in the first part
			part = strings.TrimLeft(part, "-")
		}
		if !isName(part) {
			parts[i] = "repository"
		}
	}
	return strings.Join(parts, "/")
}

// originPath returns the path of a clone URL. isFullName is true if the entire path is the repository's name, as
// with GitLab's subgroups. Otherwise the path may begin with the server's base path.
func originPath(origin string) (path string, isFullName bool) {
	if u, err := url.Parse(origin); err == nil && u.Host != "" {
		return u.Path, strings.Contains(u.Host, "gitlab") || u.Scheme == "ssh" && u.User.Username() == "git"
	}
	if _, path, found := strings.Cut(origin, ":"); found {
		return path, strings.HasPrefix(origin, "git@") && !strings.HasPrefix(path, "/")
	}
	return origin, false
}

// isName reports whether s is safe to use in a path, on a command line and in a terminal.
func isName(s string) bool {
	return s != "" && s != "." && s != ".." && s != "/" && s[0] != '-' && utf8.ValidString(s) &&
		!strings.ContainsFunc(s, unicode.IsControl)
}
