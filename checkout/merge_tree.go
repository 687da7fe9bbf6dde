package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// scratchRepo is a temporary repository that reads a mirror's objects. A merge runs there, so that a conflict or a
// crash leaves nothing in the mirror.
type scratchRepo struct {
	git git
	dir string
}

// newScratch creates the mirror's only scratch repository for a purpose. The caller removes the directory.
func (m *mirror) newScratch(purpose string, boundary []string) (scratchRepo, error) {
	dir := filepath.Join(filepath.Dir(m.dir), ".new-"+purpose+"-"+filepath.Base(m.dir)) // Open deletes it after a crash
	if err := (&mirror{label: m.label, dir: dir, git: m.git, pool: m.pool, log: m.log}).create(); err != nil {
		return scratchRepo{}, err
	}
	err := errors.Join(
		os.WriteFile(filepath.Join(dir, "objects", "info", "alternates"), []byte(m.objects()+"\n"), 0o644),
		writeShallowFile(dir, boundary),
		os.Mkdir(filepath.Join(dir, "info"), 0o755),
		// Whether git reads the .gitattributes of a commit depends on its version, so override them.
		os.WriteFile(filepath.Join(dir, "info", "attributes"),
			[]byte("* !merge !text !eol !crlf !filter !ident !working-tree-encoding\n"), 0o644),
	)
	if err != nil {
		return scratchRepo{}, errors.Join(err, os.RemoveAll(dir))
	}
	return scratchRepo{m.git, dir}, nil
}

// mergeConfig fixes the defaults that differ between versions of git. "git merge" requires an identity even if it does
// not commit.
var mergeConfig = [][2]string{
	{"merge.renameLimit", "7000"}, {"user.name", "narwhal"}, {"user.email", "narwhal@localhost"},
}

// output runs git and returns the start of its standard output, also after an error.
func (r scratchRepo) output(ctx context.Context, workTree string, args ...string) (string, error) {
	out := &truncatingBuffer{limit: 64 << 10}
	err := r.git.run(ctx, invocation{gitDir: r.dir, workTree: workTree, config: mergeConfig, stdout: out}, args...)
	return out.String(), err
}

// mergeTrees returns the tree that results from merging two commits, or ErrConflict and the paths that conflict.
func (r scratchRepo) mergeTrees(ctx context.Context, base, head string) (tree string, conflicts []string, err error) {
	if _, err := r.output(ctx, "", "merge-base", base, head); foundNothing(err) {
		return "", nil, fmt.Errorf("the pull request is %w: it shares no history with its base branch", ErrInvalid)
	} else if err != nil {
		return "", nil, err
	}
	if !r.git.program.AtLeast(2, 38) {
		return r.mergeInWorkTree(ctx, base, head)
	}
	out, err := r.output(ctx, "", "merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", base, head)
	tree, paths, _ := strings.Cut(out, "\x00")
	if err != nil && ctx.Err() == nil && checkSHA(tree) == nil { // the tree has conflict markers
		return "", splitPaths(paths), ErrConflict
	}
	return tree, nil, err
}

// mergeInWorkTree is mergeTrees for git before 2.38, which cannot merge without checking out the files.
func (r scratchRepo) mergeInWorkTree(ctx context.Context, base, head string) (tree string, conflicts []string, err error) {
	files := filepath.Join(r.dir, "files")
	if err := errors.Join(os.Mkdir(files, 0o700), os.WriteFile(filepath.Join(r.dir, "HEAD"), []byte(base+"\n"), 0o644)); err != nil {
		return "", nil, err
	}
	if _, err := r.output(ctx, files, "read-tree", "-u", "--reset", base); err != nil {
		return "", nil, err
	}
	// Newer versions always use the histogram algorithm.
	_, err = r.output(ctx, files, "merge", "--no-ff", "--no-commit", "--strategy-option=diff-algorithm=histogram", head)
	if err != nil {
		if paths, _ := r.output(ctx, files, "diff", "--cached", "--name-only", "--diff-filter=U", "-z"); paths != "" {
			return "", splitPaths(paths), ErrConflict
		}
		return "", nil, err
	}
	tree, err = r.output(ctx, files, "write-tree")
	return strings.TrimSpace(tree), nil, err
}

func splitPaths(list string) []string {
	return slices.Compact(strings.FieldsFunc(list, func(r rune) bool { return r == 0 }))
}
