package agent

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Size limits for external commits, in bytes.
const (
	maxRepo    = 1024
	maxRef     = 1024
	maxURL     = 2048
	maxMessage = display.MaxSubject
	maxAuthor  = display.MaxAuthor
	maxHolders = 16
)

var (
	// repoPart matches one part of a repository's path. The number of parts is not limited, because
	// GitLab allows 20 levels of subgroups.
	repoPart      = lazyregexp.New(`^[\pL\pM\pN_.+~@-]+$`)
	shaPattern    = lazyregexp.New(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
	digestPattern = lazyregexp.New(`^[0-9a-f]{64}$`)
	// hostPattern rejects anything that ssh could parse as an option.
	hostPattern = lazyregexp.New(`^([A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9a-fA-F:.]+\])(:[0-9]{1,5})?$`)
	userPattern = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

	knownEvents = []fsm.Event{fsm.EventPush, fsm.EventTag, fsm.EventPullRequest, fsm.EventManual}
	// knownProtocols are the only protocols that narwhal passes to git. Others, such as ext::, can run commands.
	knownProtocols = []string{"https", "ssh", "http", "git", "file"}
)

// CheckCommit checks that an external commit is safe to pass to git and to display. Names must not contain options,
// path traversal or control characters, and sizes must be within limits. The clone URL must use one of the protocols
// and contain no password. If protocols is nil, every known protocol is allowed, and the node restricts them later.
// The error wraps ErrBadCommit and names the field.
func CheckCommit(c fsm.Commit, protocols []string) error {
	if protocols == nil {
		protocols = knownProtocols
	}
	checks := []error{
		checkRepo(c.Repo), checkActivity(c), checkSource(c, protocols),
		checkText("message", c.Message, maxMessage), checkText("author", c.Author, maxAuthor),
		checkText("forge", c.Forge, maxAuthor), checkText("delivery", c.Delivery, maxDeliveryID), checkFacts(c.Facts),
		checkText("pusher", c.Pusher, maxAuthor), checkWorkflowFields(c),
		checkText("action", c.Action, maxAuthor), checkNames("labels", c.Labels),
	}
	if c.Previous != validSHA(c.Previous) {
		checks = append(checks, invalidField("previous", c.Previous, "want 40 or 64 hexadecimal digits"))
	}
	if c.Base != "" {
		checks = append(checks, checkRef("base", "refs/heads/"+c.Base))
	}
	if c.SourceBranch != "" {
		checks = append(checks, checkRef("source_branch", "refs/heads/"+c.SourceBranch))
	}
	if c.Before != "" && !shaPattern.MatchString(c.Before) {
		checks = append(checks, invalidField("before", c.Before, "want 40 or 64 hexadecimal digits"))
	}
	for _, err := range checks {
		if err != nil {
			return err
		}
	}
	if c.PullRequest < 0 {
		return invalidField("pull_request", c.PullRequest, "want a positive number")
	}
	return nil
}

// sourceBranch returns the name of a pull request's branch, or "" if CheckCommit would reject it. The name is only
// informative, so it must not prevent the build.
func sourceBranch(name string) string {
	if checkRef("source_branch", "refs/heads/"+name) != nil {
		return ""
	}
	return name
}

func checkRepo(repo string) error {
	switch {
	case repo == "":
		return fmt.Errorf("%w: repo is missing", ErrBadCommit)
	case len(repo) > maxRepo:
		return invalidField("repo", repo, fmt.Sprintf("want at most %d bytes", maxRepo))
	case repo[0] == '-':
		return invalidField("repo", repo, "want a name such as acme/api")
	}
	for part := range strings.SplitSeq(repo, "/") {
		if !repoPart.MatchString(part) || part == "." || part == ".." {
			return invalidField("repo", repo, "want a name such as acme/api")
		}
	}
	return nil
}

func checkSHA(sha string) error {
	switch {
	case sha == "":
		return fmt.Errorf("%w: commit is missing", ErrBadCommit)
	case !shaPattern.MatchString(sha):
		return invalidField("commit", sha, "want 40 or 64 hexadecimal digits")
	case strings.Trim(sha, "0") == "":
		return invalidField("commit", sha, "the all-zero SHA is not a commit")
	}
	return nil
}

// checkRef applies the rules of git check-ref-format. A part may begin with a dash: narwhal
// passes only full names to git, and "refs/..." is never an option.
func checkRef(field, ref string) error {
	switch {
	case ref == "":
		return fmt.Errorf("%w: %s is missing", ErrBadCommit, field)
	case len(ref) > maxRef:
		return invalidField(field, ref, fmt.Sprintf("want at most %d bytes", maxRef))
	case !utf8.ValidString(ref):
		return invalidField(field, ref, "not valid UTF-8")
	case !strings.HasPrefix(ref, "refs/") || strings.Count(ref, "/") < 2:
		return invalidField(field, ref, "want a ref such as refs/heads/main")
	case strings.ContainsAny(ref, " ~^:?*[\\\x7f") || strings.ContainsFunc(ref, func(r rune) bool { return r < ' ' }):
		return invalidField(field, ref, "contains a character that git does not allow in refs")
	case strings.Contains(ref, "..") || strings.Contains(ref, "@{") || strings.HasSuffix(ref, "."):
		return invalidField(field, ref, "not a valid git ref name")
	}
	for part := range strings.SplitSeq(ref, "/") {
		if part == "" || part[0] == '.' || strings.HasSuffix(part, ".lock") {
			return invalidField(field, ref, "path components must not be empty, begin with '.' or end in .lock")
		}
	}
	return nil
}

// checkSource validates the commit's source: a clone URL or a bundle.
func checkSource(c fsm.Commit, protocols []string) error {
	if c.Bundle != "" || len(c.Holders) > 0 || len(c.BundleBases) > 0 {
		if c.CloneURL != "" || !digestPattern.MatchString(c.Bundle) || len(c.Holders) == 0 || len(c.Holders) > maxHolders {
			return invalidField("bundle", c.Bundle, "want a SHA-256, the nodes that hold it, and no clone URL")
		}
		return nil
	}
	return checkURL(c.CloneURL, protocols)
}

func checkURL(raw string, protocols []string) error {
	const field = "clone_url"
	switch {
	case raw == "":
		return fmt.Errorf("%w: %s is missing", ErrBadCommit, field)
	case len(raw) > maxURL:
		return invalidField(field, raw, fmt.Sprintf("want at most %d bytes", maxURL))
	case raw[0] == '-' || strings.ContainsAny(raw, " \\") || strings.ContainsFunc(raw, display.Hidden):
		return invalidField(field, raw, "want a URL such as https://github.com/acme/api.git")
	}
	u, err := url.Parse(raw)
	if err != nil || u.Opaque != "" || !slices.Contains(protocols, u.Scheme) {
		return invalidField(field, raw,
			"want a URL with one of the protocols "+strings.Join(protocols, ", ")+"; write SSH URLs as ssh://git@host/path")
	}
	if u.User != nil {
		if _, has := u.User.Password(); has || u.Scheme != "ssh" || !userPattern.MatchString(u.User.Username()) {
			// invalidField would include the password in the message.
			return fmt.Errorf("%w: %s must not contain credentials; configure them on the nodes instead", ErrBadCommit, field)
		}
	}
	if u.RawQuery != "" || u.Fragment != "" || u.ForceQuery {
		return invalidField(field, raw, "must not have a query or a fragment")
	}
	if u.Scheme != "file" && !hostPattern.MatchString(u.Host) {
		return invalidField(field, raw, "invalid host name")
	}
	path := strings.TrimPrefix(u.Path, "/")
	if strings.HasPrefix(path, "-") || slices.Contains(strings.Split(path, "/"), "..") || strings.ContainsFunc(path, display.Hidden) {
		return invalidField(field, raw, "the path must not begin with '-', or contain '..' or a control character")
	}
	if strings.Trim(u.Path, "/") == "" {
		return invalidField(field, raw, "the path is missing")
	}
	return nil
}

func checkText(field, text string, limit int) error {
	if len(text) > limit || !utf8.ValidString(text) || strings.ContainsFunc(text, display.Hidden) {
		return invalidField(field, text, fmt.Sprintf("want a line of at most %d bytes", limit))
	}
	return nil
}

// oneLine returns text as one printable line of at most limit bytes.
func oneLine(text string, limit int) string { return display.Line(text, limit) }

func invalidField(field string, value any, reason string) error {
	shown := fmt.Sprint(value)
	if len(shown) > 80 {
		shown = shown[:80]
	}
	return fmt.Errorf("%w: %s %q: %s", ErrBadCommit, field, shown, reason)
}
