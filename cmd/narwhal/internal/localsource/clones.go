package localsource

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"regexp"
	"strings"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/pipeline"
)

// Clones maps the names of repositories to the directories of their local clones.
type Clones map[string]string

// Opener returns a function that reads the clones at a tag or a commit, as a cluster reads their remotes.
func (c Clones) Opener(ctx context.Context) pipeline.RepoOpener {
	return func(repo, ref string) (pipeline.Tree, error) {
		dir, ok := c[repo]
		if !ok {
			return nil, pipeline.RepoError("without a cluster, the repository is read from a local clone; " +
				"pass --include-repo " + repo + "=DIRECTORY")
		}
		if isSHA, _ := regexp.MatchString(`^([0-9a-fA-F]{40}|[0-9a-fA-F]{64})$`, ref); !isSHA {
			ref = "refs/tags/" + strings.TrimPrefix(ref, "refs/tags/")
		}
		sha, err := bundle.Git(ctx, dir, "rev-parse", "--quiet", "--verify", ref+"^{commit}")
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
			return nil, pipeline.ErrUnknownRef + pipeline.RepoError("; if it is new, run `git fetch --tags` in "+dir)
		}
		if err != nil {
			return nil, fmt.Errorf("--include-repo %s: %w", repo, err)
		}
		return commitTree{ctx, dir, strings.TrimSpace(sha)}, nil
	}
}

// commitTree is the pipeline.Tree of a commit in a local clone.
type commitTree struct {
	ctx      context.Context
	dir, sha string
}

func (t commitTree) ReadFile(path string) ([]byte, error) {
	data, err := bundle.Git(t.ctx, t.dir, "cat-file", "blob", t.sha+":"+path)
	return []byte(data), err
}

func (t commitTree) ReadDir(path string) (map[string]fs.FileMode, error) {
	if path == "." {
		path = ""
	}
	list, err := bundle.Git(t.ctx, t.dir, "ls-tree", "-z", "--full-tree", t.sha+":"+path)
	entries := make(map[string]fs.FileMode)
	for entry := range strings.SplitSeq(list, "\x00") {
		if header, name, ok := strings.Cut(entry, "\t"); ok {
			mode, _, _ := strings.Cut(header, " ")
			entries[name] = bundle.EntryType(mode)
		}
	}
	return entries, err
}
