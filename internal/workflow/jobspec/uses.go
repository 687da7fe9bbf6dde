package jobspec

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Uses is the parsed "uses" of a step or a job. Exactly one of Local, Self, Docker and Repo is set.
type Uses struct {
	Local  bool   // ./path: in the workspace, or for a job in the repository of its workflow
	Self   bool   // $/path: in the repository and at the commit of the file that has the key
	Docker string // the image of docker://image
	Server string // the scheme and host of a full URL, such as https://code.forgejo.org; empty for the default host
	Repo   string // owner/name
	Path   string // a clean path that does not leave the root; empty for the root
	Ref    string // a tag, a branch or a commit of Repo
}

// ErrUsesFormat is returned for the texts that GitHub rejects when it reads a file.
var ErrUsesFormat = errors.New("expected OWNER/REPO@REF, OWNER/REPO/PATH@REF, ./PATH or docker://IMAGE")

var repoName = lazyregexp.New(`^\w[\w.-]*/[\w.-]*[\w-][\w.-]*$`)

// ParseUses parses the value of "uses". Its parts are safe to use in a path, a URL and an argument of git.
func ParseUses(text string) (Uses, error) {
	uses, err := parseUses(text)
	if err != nil {
		return Uses{}, fmt.Errorf("%.100q: %w", text, err)
	}
	return uses, nil
}

// IsCheckout reports whether a step uses actions/checkout, from any host and in any version.
func IsCheckout(uses string) bool {
	u, err := ParseUses(uses)
	return err == nil && strings.EqualFold(u.Repo, "actions/checkout") && u.Path == ""
}

func parseUses(text string) (u Uses, err error) {
	switch {
	case strings.ContainsFunc(text, unicode.IsControl):
		return u, errors.New("the value has a line break or another control character; remove it")
	case strings.HasPrefix(text, "docker://"):
		if u.Docker = strings.TrimPrefix(text, "docker://"); u.Docker == "" {
			return u, ErrUsesFormat
		}
		return u, nil
	case strings.HasPrefix(text, "./"), strings.HasPrefix(text, `.\`), strings.HasPrefix(text, "$/"):
		u.Local, u.Self = text[0] == '.', text[0] == '$'
		u.Path, err = cleanPath(text[2:])
		return u, err
	case strings.HasPrefix(text, "https://"), strings.HasPrefix(text, "http://"):
		if u.Server, text, err = cutServer(text); err != nil {
			return u, err
		}
	}
	name, ref, _ := strings.Cut(text, "@")
	parts := strings.FieldsFunc(name, func(c rune) bool { return c == '/' || c == '\\' })
	if len(parts) < 2 || ref == "" || strings.Contains(ref, "@") {
		return u, ErrUsesFormat
	}
	u.Repo, u.Ref = parts[0]+"/"+parts[1], ref
	if !repoName.MatchString(u.Repo) {
		return u, errors.New(`the name of a repository has only letters, digits, "-", "_" and "."`)
	}
	if !isRef(ref) {
		return u, errors.New(`the text after "@" is not a valid tag, branch or commit`)
	}
	u.Path, err = cleanPath(path.Join(parts[2:]...))
	return u, err
}

func cutServer(text string) (server, rest string, err error) {
	scheme, rest, _ := strings.Cut(text, "://")
	host, rest, _ := strings.Cut(rest, "/")
	server = scheme + "://" + strings.ToLower(host)
	if parsed, err := url.Parse(server); err != nil || parsed.Hostname() == "" || parsed.Host != strings.ToLower(host) {
		return "", "", errors.New("expected https://HOST/OWNER/REPO@REF, without a user or a password")
	}
	return server, rest, nil
}

func cleanPath(text string) (string, error) {
	clean := path.Join(".", strings.ReplaceAll(text, `\`, "/"))
	switch {
	case clean == ".":
		return "", nil
	case clean == "..", strings.HasPrefix(clean, "../"):
		return "", errors.New(`the path leaves the repository; remove the ".."`)
	}
	return clean, nil
}

// isRef rejects the texts that git reads as an option, a refspec or a revision expression.
func isRef(ref string) bool {
	badPart := func(part string) bool { return part == "" || part[0] == '.' }
	return ref[0] != '-' && ref[0] != '+' && !strings.ContainsAny(ref, ` ~^:?*[\`) && !strings.Contains(ref, "..") &&
		!slices.ContainsFunc(strings.Split(ref, "/"), badPart)
}
