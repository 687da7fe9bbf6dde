package nativecheckout

// This file stores a step's token for later git commands. It edits git's files, so the token is in no argument.

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/lib/gitconfig"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// tokenFilePrefix starts the name of a file with a token. Other actions look for it if they need to replace the token.
const tokenFilePrefix = "git-credentials-"

// Login returns a token as it is in git's Authorization header.
func Login(token string) string {
	return base64.StdEncoding.EncodeToString([]byte("x-access-token:" + token))
}

// headerConfig returns the configuration that makes git send the step's token to its server, or "".
func (c *stepCheckout) headerConfig() string {
	root, _ := serverRoot(c.server)
	if root == "" || c.token == "" {
		return ""
	}
	return fmt.Sprintf("[http %s]\n\textraheader = AUTHORIZATION: basic %s\n", gitconfig.Quote(root), Login(c.token))
}

// writeTokenFile creates a file with a result of headerConfig in the directory temp, and returns its path.
func writeTokenFile(temp, header string) (string, error) {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never returns an error

	file := filepath.Join(temp, fmt.Sprintf("%s%x.config", tokenFilePrefix, id))
	return file, os.WriteFile(file, []byte(header), 0o600)
}

// serverRoot returns the URL to which git may send a server's token, and the start of the ssh URLs that it replaces in
// submodules. root is empty if there is no such URL.
func serverRoot(server string) (root, sshPrefix string) {
	u, err := url.Parse(server)
	if err != nil || u.Host == "" {
		return "", ""
	}
	return u.Scheme + "://" + u.Host + "/", "git@" + u.Hostname() + ":"
}

// tokenStore tracks the tokens of a job's checkouts. It has its own lock, because a checkout can take minutes.
type tokenStore struct {
	mu      sync.Mutex
	servers map[string]string // by the directory of a checkout
	files   map[string]string // the same, for the files that store has created
}

// checkouts returns the servers of the job's checkouts, by directory.
func (t *tokenStore) checkouts() map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.servers)
}

// store makes git send the token of c to its server, in the checkout and in its submodules. temp is RUNNER_TEMP.
func (t *tokenStore) store(c *stepCheckout, temp string) error {
	header := c.headerConfig()
	if header == "" {
		return nil
	}

	var file string
	if c.version.has(sinceTokenFile) {
		var err error
		if file, err = writeTokenFile(temp, header); err != nil {
			return err
		}
		t.addFile(c.dir, file)
	}

	root, sshPrefix := serverRoot(c.server)
	configs := configFiles(c.dir)
	if !c.submodules {
		configs = configs[:1]
	}
	for i, config := range configs {
		text, gitDir := header, filepath.Dir(config)
		if file != "" {
			text = includeIn(gitDir, file)
		}

		isSubmodule := i > 0
		if file != "" && !isSubmodule && c.version.has(sinceWorktrees) {
			text += includeIn(gitDir+"/worktrees/*", file)
		}
		if isSubmodule {
			text += fmt.Sprintf("[url %s]\n\tinsteadOf = %s\n", gitconfig.Quote(root), gitconfig.Quote(sshPrefix))
		}

		if err := editFile(config, func(old string) string { return old + text }); err != nil {
			return err
		}
	}
	return nil
}

func (t *tokenStore) addFile(dir, file string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.files[dir] = file
}

// includeIn returns the section that includes a file in the git directories which match a pattern.
func includeIn(pattern, file string) string {
	return fmt.Sprintf("[includeIf %s]\n\tpath = %s\n", gitconfig.Quote("gitdir:"+pattern), gitconfig.Quote(file))
}

// reset records that dir has a checkout from a server, and removes any token for that server from it.
func (t *tokenStore) reset(dir, server string) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.servers == nil {
		t.servers = map[string]string{}
		t.files = map[string]string{}
	}
	t.servers[dir] = server
	if file, ok := t.files[dir]; ok {
		err = os.RemoveAll(file)
		delete(t.files, dir)
	}

	root, _ := serverRoot(server)
	for _, config := range configFiles(dir) {
		err = errors.Join(err, editFile(config, func(text string) string { return withoutToken(text, root) }))
	}
	return err
}

var (
	headerLine  = lazyregexp.New(`(?i)^\s*extraheader\s*=`)
	includeLine = lazyregexp.New(`^\s*path\s*=.*/` + tokenFilePrefix + `[0-9a-f-]+\.config"?\s*$`)
)

// withoutToken returns a configuration without the headers for a URL, and without the inclusion of files with a token.
func withoutToken(config, root string) string {
	var kept strings.Builder
	var section string
	for line := range strings.Lines(config) {
		if strings.HasPrefix(line, "[") {
			section = strings.TrimSpace(line)
		}

		isHeader := section == "[http "+gitconfig.Quote(root)+"]" && headerLine.MatchString(line)
		if !isHeader && !includeLine.MatchString(line) {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// configFiles returns the path of the configuration of the checkout in dir, followed by those of its submodules.
func configFiles(dir string) []string {
	gitDir := filepath.Join(dir, ".git")
	files := []string{filepath.Join(gitDir, "config")}
	for _, module := range moduleDirs(gitDir) {
		files = append(files, filepath.Join(module, "config"))
	}
	return files
}

// moduleDirs returns the git directories of all submodules below a git directory.
func moduleDirs(gitDir string) (dirs []string) {
	root := filepath.Join(gitDir, "modules")
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error { // it returns no error
		if err != nil || !entry.IsDir() || !isFile(filepath.Join(path, "HEAD")) {
			return nil //nolint:nilerr // git cannot read it either
		}
		dirs = append(append(dirs, path), moduleDirs(path)...)
		return fs.SkipDir
	})
	return dirs
}

func isFile(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular()
}

// editFile changes the text of a regular file. It does nothing if there is no such file.
func editFile(path string, change func(string) string) error {
	if !isFile(path) {
		return nil
	}

	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if text := change(string(old)); text != string(old) {
		return os.WriteFile(path, []byte(text), 0o600)
	}
	return nil
}
