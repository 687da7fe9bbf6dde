package nativecheckout

// This file edits a git directory without git, which the job's image may lack.

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/lib/filetree"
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

// moveWithoutGit moves the whole staged checkout. The action would download only the files. The node's git directory is for
// a later step that installs git.
func (c *stepCheckout) moveWithoutGit() error {
	staged := filepath.Join(c.stagedDir, ".git")
	if err := errors.Join(c.arrange(staged), os.RemoveAll(filepath.Join(staged, keptcheckout.PacksDir))); err != nil {
		return err
	}

	// Without clean, the files of an earlier checkout stay. The new ones replace those with the same names.
	gitDir := filepath.Join(c.dir, ".git")
	_, err := os.Lstat(gitDir)
	if err != nil || c.clean {
		err = emptyDir(c.dir)
	} else {
		err = os.RemoveAll(gitDir)
	}
	if err != nil {
		return err
	}

	if len(c.sparse) > 0 {
		c.step.Printf("warning: sparse-checkout needs git in the image, so all files are checked out")
	}
	return filetree.Move(c.stagedDir, c.dir)
}

var originSection = lazyregexp.New(`(?m)^\[remote "origin"\]\n(\t.*\n)*`)

// arrange gives a staged git directory the request's remote and ref.
func (c *stepCheckout) arrange(gitDir string) error {
	packed, errPacked := os.ReadFile(filepath.Join(gitDir, "packed-refs"))
	old, errConfig := os.ReadFile(filepath.Join(gitDir, "config"))
	if err := errors.Join(errPacked, errConfig); err != nil {
		return err
	}

	// Moving the files changes attributes that git would otherwise take for modifications.
	config := originSection.ReplaceAllString(string(old), "") + "[core]\n\tcheckStat = minimal\n" + c.originConfig()
	files := map[string]string{"config": config}

	ref, sha := c.stagedRef(), c.staged.SHA
	if ref != "" && (!strings.HasPrefix(ref, tagPrefix) || !strings.Contains(string(packed), " "+ref+"\n")) {
		files[localRef(ref)] = sha
	}
	if branch, ok := strings.CutPrefix(ref, branchPrefix); ok {
		files["HEAD"] = "ref: " + ref
		files[ref] = sha
		files["config"] += gitconfig.Upstream(branch)
	}
	return writeFiles(gitDir, files)
}

// writeFiles writes lines of text to files in a directory. A name cannot leave it.
func writeFiles(dir string, files map[string]string) error {
	root, err := os.OpenRoot(dir)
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
