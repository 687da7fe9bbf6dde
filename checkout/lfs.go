package checkout

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// lfsFiles returns the paths in the index that have the filter of LFS.
func (w *workspace) lfsFiles(ctx context.Context) ([]string, error) {
	var out bytes.Buffer
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir, stdout: &out}
	if err := w.mirror.git.run(ctx, inv, "ls-files", "-z", "--cached", ":(attr:filter=lfs)"); err != nil {
		return nil, fmt.Errorf("clone.lfs: %w", localError(err))
	}
	return strings.FieldsFunc(out.String(), func(r rune) bool { return r == 0 }), nil
}

// pullSubmoduleLFS is like pullLFS, but does nothing in a submodule without LFS files.
func (w *workspace) pullSubmoduleLFS(ctx context.Context, server remote) error {
	names, err := w.lfsFiles(ctx)
	if len(names) == 0 {
		return err
	}
	return w.pullLFS(ctx, server)
}

// pullLFS downloads the LFS files from the workspace's remote, or from the URL in its .lfsconfig.
func (w *workspace) pullLFS(ctx context.Context, server remote) error {
	if w.commit.CloneURL == "" {
		return fmt.Errorf("clone.lfs: a commit from \"narwhal push\" has no server to fetch LFS files from: %w", ErrForbidden)
	}
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir, remote: &server, lfs: true, config: [][2]string{
		{"filter.lfs.clean", "git-lfs clean -- %f"},
		{"filter.lfs.smudge", "git-lfs smudge -- %f"},
		{"filter.lfs.process", "git-lfs filter-process"},
		{"filter.lfs.required", "true"},
	}}
	urls, err := w.lfsConfigURLs(ctx, inv)
	if err != nil {
		return err
	}
	ownURL := server.lfsURL()
	usesOwnURL := !slices.ContainsFunc(urls, func(url string) bool { return strings.TrimRight(url, "/") != ownURL })
	if !usesOwnURL {
		server.superproject = cmp.Or(server.superproject, server.url) // the commit has chosen the URL, as for a submodule
	}
	err = w.mirror.git.run(ctx, inv, "lfs", "pull", "origin")
	if gitErr, ok := errors.AsType[*gitError](err); !ok || !strings.Contains(gitErr.stderr, "batch response:") {
		return err
	}
	// git-lfs sends credentials only after 401, but some servers respond with 403 or 404 without them.
	inv.lfsBasic = true
	if usesOwnURL && server.isHTTP() { // after a rename, Gitea redirects git's requests, but not those of git-lfs
		inv.remote = new(w.mirror.git.finalRemote(ctx, server))
		inv.config = append(inv.config, [2]string{"lfs.url", inv.remote.lfsURL()})
	}
	return w.mirror.git.run(ctx, inv, "lfs", "pull", "origin")
}

// lfsURL returns the URL that git-lfs derives from that of an HTTP remote.
func (r remote) lfsURL() string {
	return strings.TrimSuffix(strings.TrimRight(r.url, "/"), ".git") + ".git/info/lfs"
}

// credentialHelper is a git credential helper that reads the credentials from its environment. It responds no more once
// the server has rejected them, because git-lfs 3.3 would repeat the request without limit. printf is a builtin of the
// shell, so no process gets the secret as an argument.
const credentialHelper = `!f() { case $1 in ` +
	`get) test -e "$NARWHAL_LFS_REJECTED" || ` +
	`printf 'username=%s\npassword=%s\n' "$NARWHAL_LFS_USER" "$NARWHAL_LFS_SECRET" ;; ` +
	`erase) : >"$NARWHAL_LFS_REJECTED" ;; esac; }; f`

// emptyCredentialHelper returns empty credentials, for which git-lfs sends no header. With lfsBasic, git-lfs also requires
// credentials for another host that a download is redirected to. The helper stops after a rejection, as above.
const emptyCredentialHelper = `!f() { case $1 in ` +
	`get) test -e "$NARWHAL_LFS_REJECTED" || printf 'username=\npassword=\n' ;; ` +
	`erase) : >"$NARWHAL_LFS_REJECTED" ;; esac; }; f`

// withCredentialHelper gives git-lfs the credentials for the scheme, host and port of inv's remote.
//
// http.extraHeader does not work here: git-lfs adds it to the Authorization header that the server names for a
// download. The secret must not be in a variable whose name starts with GIT_, because git-lfs writes those to a log
// in the workspace after an error.
func (g git) withCredentialHelper(inv invocation) invocation {
	user, secret, ok := g.httpLogin(inv)
	if !ok {
		return inv
	}
	helper := [2]string{"credential." + inv.remote.origin() + ".helper", credentialHelper}
	inv.config = append(slices.Clip(inv.config), helper)
	if inv.lfsBasic {
		inv.config = append(inv.config, [2]string{"lfs." + inv.remote.origin() + ".access", "basic"},
			[2]string{"credential.helper", emptyCredentialHelper})
	}
	inv.env = append(slices.Clip(inv.env), "NARWHAL_LFS_USER="+user, "NARWHAL_LFS_SECRET="+secret,
		"NARWHAL_LFS_REJECTED="+filepath.Join(inv.gitDir, "lfs-login-rejected"))
	return inv
}

// lfsConfigURLs returns the URLs in .lfsconfig. It rejects another host or a disallowed protocol: git-lfs contacts any
// URL that the repository configures, and copies files from this host for a file URL.
func (w *workspace) lfsConfigURLs(ctx context.Context, inv invocation) (urls []string, err error) {
	file := filepath.Join(w.dir, ".lfsconfig")
	info, err := os.Lstat(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // git-lfs would parse the target text of a dangling link
		return nil, fmt.Errorf("clone.lfs: .lfsconfig is not a regular file: %w", ErrForbidden)
	}
	var out bytes.Buffer
	inv.stdout = &out
	if err := w.mirror.git.run(ctx, inv, "config", "--file="+file, "--no-includes", "--list"); err != nil {
		return nil, fmt.Errorf("clone.lfs: read .lfsconfig: %w", localError(err))
	}
	// Parse line by line, as git-lfs does: it treats the second line of a value as a separate setting.
	for line := range strings.Lines(out.String()) {
		key, url, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if key = strings.ToLower(key); strings.HasPrefix(key, "include") {
			return nil, fmt.Errorf("clone.lfs: .lfsconfig includes another file: %w", ErrForbidden)
		}
		if !strings.HasSuffix(key, "url") {
			continue
		}
		r, err := parseRemote(url, w.mirrors.git.protocols(ctx))
		if err != nil {
			return nil, fmt.Errorf("clone.lfs: %s in .lfsconfig: %w", key, err)
		}
		if r.host != inv.remote.host {
			return nil, fmt.Errorf("clone.lfs: %s in .lfsconfig: host %q differs from the repository's host: %w", key,
				r.host, ErrForbidden)
		}
		if inv.remote.anonymous && !r.isHTTP() { // ssh would offer the node's keys
			return nil, fmt.Errorf("clone.lfs: %s in .lfsconfig: a submodule without credentials needs an https URL: %w",
				key, ErrForbidden)
		}
		urls = append(urls, url)
	}
	return urls, nil
}
