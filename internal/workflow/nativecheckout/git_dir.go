package nativecheckout

// This file edits a git directory without git, which the job's image may lack.

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/lib/gitconfig"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// originURL returns the URL that the action would give the remote. If the node fetches from another URL that a job can
// use too, it returns that one.
func originURL(cloneURL string, github expr.Value) string {
	server := github.Get("server_url").String()
	usual := server + "/" + github.Get("repository").String()
	needsKey := strings.HasPrefix(cloneURL, "ssh://") || !strings.Contains(cloneURL, "://") && !filepath.IsAbs(cloneURL)
	if server == "" || !needsKey && strings.TrimSuffix(cloneURL, ".git") != usual {
		return cloneURL
	}
	return usual
}

var originSection = lazyregexp.New(`(?m)^\[remote "origin"\]\n(\t.*\n)*`)

// arrange gives a staged git directory the refs and the configuration that the action would leave.
func arrange(gitDir string, r request, s Staged, origin string) error {
	packed, errPacked := os.ReadFile(filepath.Join(gitDir, "packed-refs"))
	old, errConfig := os.ReadFile(filepath.Join(gitDir, "config"))
	if err := errors.Join(errPacked, errConfig); err != nil {
		return err
	}
	// Moving the files changes attributes that git would otherwise take for modifications.
	config := originSection.ReplaceAllString(string(old), "") + "[core]\n\tcheckStat = minimal\n[gc]\n\tauto = 0\n"
	if origin != "" {
		config += "[remote \"origin\"]\n\turl = " + gitconfig.Quote(origin) + "\n\tfetch = +refs/heads/*:refs/remotes/origin/*\n"
	}
	files := map[string]string{"HEAD": r.sha}
	if branch, ok := strings.CutPrefix(r.ref, "refs/heads/"); ok {
		files["HEAD"], files[r.ref], files["refs/remotes/origin/"+branch] = "ref: "+r.ref, r.sha, r.sha
		config += fmt.Sprintf("[branch %s]\n\tremote = origin\n\tmerge = %s\n", gitconfig.Quote(branch), gitconfig.Quote(r.ref))
	} else if pull, ok := strings.CutPrefix(r.ref, "refs/pull/"); ok {
		files["refs/remotes/pull/"+pull] = r.sha
	} else if strings.HasPrefix(r.ref, "refs/tags/") && !strings.Contains(string(packed), " "+r.ref+"\n") {
		files[r.ref] = r.sha // the tag is not on the remote, as in `narwhal run --event tag`
	}
	if r.depth == 1 && s.Depth == 0 {
		files["shallow"] = r.sha
	}
	files["packed-refs"], files["config"] = fetchedRefs(string(packed), r), config
	root, err := os.OpenRoot(gitDir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // it buffers nothing
	for name, text := range files {
		err = errors.Join(err, root.MkdirAll(filepath.Dir(name), 0o777),
			root.WriteFile(name, []byte(strings.TrimSuffix(text, "\n")+"\n"), 0o666))
	}
	return err
}

// fetchedRefs reduces a packed-refs file to the refs that the action would fetch.
func fetchedRefs(packed string, r request) string {
	var kept strings.Builder
	for line := range strings.Lines(packed) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if r.depth == 0 || line[0] == '#' || name == r.ref || r.tags && strings.HasPrefix(name, "refs/tags/") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// storeCredentials makes git send a token to the server, in the checkout in dir and in its submodules. The token is in a
// file outside the workspace, so it cannot end up in an artifact. id is unique in the job.
func (m *Mover) storeCredentials(dir, id, serverURL, token string) error {
	server, err := url.Parse(serverURL)
	if err != nil || server.Host == "" {
		return nil //nolint:nilerr // there is no server to send the token to
	}
	login := base64.StdEncoding.EncodeToString([]byte("x-access-token:" + token))
	m.Mask(login)
	// Other actions look for this name if they need to replace the credentials.
	file := filepath.Join(m.Job.Temp, "git-credentials-"+id+".config")
	text := fmt.Sprintf("[http %s]\n\textraheader = AUTHORIZATION: basic %s\n",
		gitconfig.Quote(server.Scheme+"://"+server.Host+"/"), login)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if m.credentials == nil {
		m.credentials = map[string]string{}
	}
	m.credentials[dir] = file
	return filepath.WalkDir(filepath.Join(dir, ".git"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "config" || d.IsDir() {
			return err
		}
		if _, err := os.Lstat(filepath.Join(filepath.Dir(path), "objects")); err != nil {
			return nil //nolint:nilerr // it is a ref with that name
		}
		config, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, fmt.Appendf(config, "[include]\n\tpath = %s\n", gitconfig.Quote(file)), 0o666)
	})
}

// removeCredentials deletes the token of the checkout in dir, if it has one. git ignores a missing included file.
func (m *Mover) removeCredentials(dir string) error {
	file, ok := m.credentials[dir]
	if !ok {
		return nil
	}
	delete(m.credentials, dir)
	return os.RemoveAll(file)
}
