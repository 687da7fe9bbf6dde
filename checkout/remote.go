package checkout

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	shaPattern      = lazyregexp.New(`^[0-9a-f]{40}([0-9a-f]{24})?$`)
	digestPattern   = lazyregexp.New(`^[0-9a-f]{64}$`)
	hostPattern     = lazyregexp.New(`^(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_])?)(:[0-9]{1,5})?$`)
	portSuffix      = lazyregexp.New(`:[0-9]+$`)
	userPattern     = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)
	encodedCtl      = lazyregexp.New(`(?i)%(0[0-9a-f]|1[0-9a-f]|7f)`)
	userinfo        = lazyregexp.New(`://\S*@`) // a password may contain slashes
	unsafeNameChars = lazyregexp.New(`[^A-Za-z0-9._-]+`)
)

// remote is a validated clone URL.
type remote struct {
	url    string // unmodified
	scheme string
	host   string // empty for file
	path   string

	// Set for a submodule, and for an LFS server that a commit has chosen.
	anonymous    bool   // never send credentials
	superproject string // the URL of the repository that is built, which selects the credentials
}

func (r remote) isHTTP() bool { return r.scheme == "http" || r.scheme == "https" }

// authority is the host in lower case, with the port unless it is the scheme's default.
func (r remote) authority() string {
	defaults := map[string]string{"https": ":443", "http": ":80", "ssh": ":22", "git": ":9418"}
	return strings.TrimSuffix(strings.ToLower(r.host), defaults[r.scheme])
}

// hostname is the host in lower case, without the port.
func (r remote) hostname() string { return portSuffix.ReplaceAllString(strings.ToLower(r.host), "") }

// parseRemote accepts scheme://host/path for the allowed schemes, and [user@]host:path if ssh is allowed. It rejects
// anything that git could interpret as an option or a remote helper. It also rejects credentials, because URLs are
// logged.
func parseRemote(raw string, allowed []string) (remote, error) {
	bad := func(reason string) (remote, error) {
		return remote{}, fmt.Errorf("clone URL %q is %w: %s", redact(raw), ErrInvalid, reason)
	}
	switch {
	case raw == "":
		return bad("it is empty")
	case len(raw) > 2048:
		return remote{}, fmt.Errorf("clone URL is %w: %d bytes is too long", ErrInvalid, len(raw))
	case raw[0] == '-':
		return bad("it begins with a dash")
	case hasControl(raw) || strings.ContainsAny(raw, " \\") || encodedCtl.MatchString(raw):
		return bad("it contains spaces, backslashes or control characters")
	}
	r, reason := splitRemote(raw)
	if reason != "" {
		return bad(reason)
	}
	if !slices.Contains(allowed, r.scheme) {
		return remote{}, fmt.Errorf("clone URL %q: the protocol %s is %w; add it to the setting allow-protocol or to --allow-protocol", redact(raw),
			r.scheme, ErrForbidden)
	}
	return r, nil
}

func splitRemote(raw string) (r remote, reason string) {
	if strings.HasPrefix(raw, "/") {
		return remote{url: raw, scheme: "file", path: raw}, ""
	}
	scheme, _, found := strings.Cut(raw, "://")
	if !found {
		return splitSCP(raw)
	}
	u, err := url.Parse(raw)
	if err != nil || u.Opaque != "" || u.Fragment != "" {
		return r, "it cannot be parsed"
	}
	r = remote{url: raw, scheme: scheme, host: u.Host, path: u.Path}
	if u.User != nil {
		if _, secret := u.User.Password(); secret || scheme != "ssh" {
			return r, "it contains credentials; use --git-credentials-file instead"
		}
		if !userPattern.MatchString(u.User.Username()) {
			return r, "the user name is malformed"
		}
	}
	if scheme == "file" {
		if u.Host != "" || !strings.HasPrefix(u.Path, "/") {
			return r, "a file URL must have the form file:///path"
		}
		return r, ""
	}
	if !hostPattern.MatchString(u.Host) {
		return r, "the host is malformed"
	}
	if strings.Trim(u.Path, "/") == "" || strings.HasPrefix(u.Path, "/-") {
		return r, "it has no valid repository path"
	}
	return r, ""
}

// splitSCP parses git@host:path. It rejects a double colon, which would select a remote helper such as ext::.
func splitSCP(raw string) (r remote, reason string) {
	userHost, path, found := strings.Cut(raw, ":")
	user, host, hasUser := strings.Cut(userHost, "@")
	if !hasUser {
		user, host = "git", userHost
	}
	if !found || path == "" || path[0] == ':' || path[0] == '-' ||
		!hostPattern.MatchString(host) || !userPattern.MatchString(user) {
		return r, "it is neither scheme://host/path nor user@host:path"
	}
	return remote{url: raw, scheme: "ssh", host: host, path: path}, ""
}

// origin returns the scheme and host, which are the scope of credentials.
func (r remote) origin() string { return r.scheme + "://" + r.host + "/" }

// mirrorName returns a directory name that is readable and unique for each source.
func mirrorName(host, path, identity string) string {
	name := strings.Trim(unsafeNameChars.ReplaceAllString(host+"-"+path, "-"), "-.")
	name = strings.TrimSuffix(name, ".git")
	sum := sha256.Sum256([]byte(identity))
	return name[:min(len(name), 80)] + "-" + hex.EncodeToString(sum[:16]) + ".git"
}

// checkRef applies the rules of git check-ref-format to a full ref name.
func checkRef(ref string) error {
	bad := !strings.HasPrefix(ref, "refs/") || len(ref) > 1024 || hasControl(ref) ||
		strings.ContainsAny(ref, " ~^:?*[\\") || strings.Contains(ref, "..") ||
		strings.Contains(ref, "@{") || strings.HasSuffix(ref, ".")
	for part := range strings.SplitSeq(ref, "/") {
		bad = bad || part == "" || part[0] == '.' || strings.HasSuffix(part, ".lock")
	}
	if bad {
		return fmt.Errorf("ref %q is %w", ref, ErrInvalid)
	}
	return nil
}

func checkSHA(sha string) error {
	if !shaPattern.MatchString(sha) || strings.Trim(sha, "0") == "" {
		return fmt.Errorf("commit %q is %w: want 40 or 64 hexadecimal digits", sha, ErrInvalid)
	}
	return nil
}

func hasControl(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return r < 0x20 || r == 0x7f })
}

// redact removes the given secrets, and any credentials in URLs, from text that is shown to users.
func redact(text string, secrets ...string) string {
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return userinfo.ReplaceAllString(text, "://***@")
}
