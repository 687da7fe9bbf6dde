package checkout

// This file has git write the index and the files of a workspace.

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// readTree checks out one tree, or changes the files of the first tree to those of the second.
func (w *workspace) readTree(ctx context.Context, trees ...string) error {
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir}
	args := append([]string{"read-tree", "-u", "--reset", "--end-of-options"}, trees...)
	if err := w.mirror.git.run(ctx, inv, args...); err != nil {
		return localError(err)
	}
	return localError(w.rewriteEncodedFiles(ctx))
}

// rewriteEncodedFiles writes the files with the attribute working-tree-encoding again, with one worker.
//
// With checkout.workers, git 2.39 writes a file after it has freed the attributes of that file's directory. It then uses
// no encoding or another one, and still succeeds. The attributes of the top directory are not affected.
func (w *workspace) rewriteEncodedFiles(ctx context.Context) error {
	index, err := os.ReadFile(filepath.Join(w.gitDir(), "index")) // it has whole paths, so this saves a process
	if err != nil || !bytes.Contains(index, []byte("/.gitattributes\x00")) {
		return err
	}

	var names bytes.Buffer
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir, stdout: &names}
	err = w.mirror.git.run(ctx, inv, "ls-files", "-z", "--", ".", ":(exclude,attr:!working-tree-encoding)")
	if err != nil || names.Len() == 0 {
		return err
	}

	root, err := os.OpenRoot(w.dir)
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(names.String(), "\x00"), "\x00") {
		err = errors.Join(err, root.Remove(name)) // git skips a file that matches the index
	}
	if err := errors.Join(err, root.Close()); err != nil {
		return err
	}

	inv = invocation{gitDir: w.gitDir(), workTree: w.dir, stdin: &names, config: [][2]string{{"checkout.workers", "1"}}}
	return w.mirror.git.run(ctx, inv, "checkout-index", "--index", "-z", "--stdin")
}
