package settings

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/crypto/ssh"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
)

// minPoll is the shortest interval between two polls of a remote.
const minPoll = time.Second

func checkBranch(name string) error {
	invalid := len(name) > 255 || strings.ContainsAny(name, " ~^:?*[\\") || strings.ContainsFunc(name, unicode.IsControl) ||
		strings.Contains(name, "..") || strings.Contains(name, "@{") || strings.HasSuffix(name, ".") ||
		strings.HasPrefix(name, "refs/")
	for part := range strings.SplitSeq(name, "/") {
		invalid = invalid || part == "" || part[0] == '.' || strings.HasSuffix(part, ".lock")
	}
	if invalid {
		return fmt.Errorf("invalid value %.80q: use the name of a branch, such as main", name)
	}
	return nil
}

func normalizeProtectedRefs(value string) (string, error) {
	patterns, err := fsm.ParseRefPatterns(splitList(value))
	if slices.Contains(patterns, fsm.ProtectedRefs) {
		return "", errors.New("for a branch named protected, write refs/heads/protected")
	}
	return strings.Join(patterns, ","), err
}

func checkPipelinePath(path string) error {
	if !fs.ValidPath(path) || path == "." || len(path) > 255 || strings.Contains(path, `\`) ||
		strings.ContainsFunc(path, unicode.IsControl) {
		return fmt.Errorf("invalid value %.80q: use a path from the repository's root, such as ci/narwhal.yml", path)
	}
	return nil
}

func checkRepoPatterns(value string) error {
	for _, pattern := range splitList(value) {
		if pattern != "*" && !fsm.ValidScope(pattern) {
			return fmt.Errorf("invalid value %.80q: use names such as acme/api, acme/* for a group, or * for all", pattern)
		}
	}
	return nil
}

func checkTriggerSources(value string) error {
	for _, entry := range splitList(value) {
		pattern := strings.TrimSuffix(entry, fsm.AnyRefSuffix)
		if pattern == "" || strings.LastIndex(pattern, ":") > strings.LastIndex(pattern, "/") {
			return fmt.Errorf("invalid value %.80q: use a repository, optionally followed by %s", entry, fsm.AnyRefSuffix)
		}
		if err := checkRepoPatterns(pattern); err != nil {
			return err
		}
	}
	return nil
}

func checkBots(value string) error {
	for _, entry := range splitList(value) {
		if err := grant.CheckBotEntry(entry); err != nil {
			return err
		}
	}
	return nil
}

func checkPoll(value string) error {
	if d, _ := positiveDuration(value); d < minPoll {
		return fmt.Errorf("invalid value %q: use at least %s", value, minPoll)
	}
	return nil
}

func checkCredentials(value string) error {
	if _, token, _ := strings.Cut(value, ":"); token == "" || strings.HasPrefix(token, "//") {
		return errors.New("use the form USER:TOKEN; GitHub and GitLab accept any user name with a personal access token")
	}
	return nil
}

func checkDeployKey(value string) error {
	_, err := PublicKey(value)
	return err
}

// PublicKey returns the public half of a deploy key, as a line of authorized_keys.
func PublicKey(private string) (string, error) {
	key, err := ssh.ParsePrivateKey([]byte(strings.TrimSpace(private)))
	if _, encrypted := errors.AsType[*ssh.PassphraseMissingError](err); encrypted {
		return "", errors.New("the key has a passphrase; remove it with `ssh-keygen -p`")
	}
	if err != nil {
		return "", errors.New("the value is not an SSH private key; use the file without the suffix .pub")
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey()))), nil
}

func checkHostKeys(value string) error {
	for rest, found := []byte(value), false; ; found = true {
		var err error
		_, _, _, _, rest, err = ssh.ParseKnownHosts(rest)
		switch {
		case errors.Is(err, io.EOF) && found:
			return nil
		case err != nil:
			return errors.New("use lines of a known_hosts file, such as the output of `ssh-keyscan HOST`")
		}
	}
}
