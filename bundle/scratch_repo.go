package bundle

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// scratchRepo is a temporary bare repository that reads the objects of a checkout, its submodules and its uncommitted
// changes as alternates. It has no remote and no replace refs, so git neither fetches nor substitutes objects.
type scratchRepo struct{ dir string }

// newScratchRepo creates the repository in the directory scratch, without running git.
func newScratchRepo(scratch, hash string, objectDirs, shallow []string) (scratchRepo, error) {
	dir, err := os.MkdirTemp(scratch, "git-")
	if err != nil {
		return scratchRepo{}, err
	}
	files := map[string]string{
		"HEAD":                    "ref: refs/heads/main\n",
		"config":                  "[core]\n\trepositoryformatversion = 0\n\tbare = true\n",
		"objects/info/alternates": lines(objectDirs),
	}
	if hash == "sha256" {
		files["config"] = "[core]\n\trepositoryformatversion = 1\n\tbare = true\n[extensions]\n\tobjectFormat = sha256\n"
	}
	if len(shallow) > 0 {
		files["shallow"] = lines(shallow)
	}
	for _, name := range []string{"objects/info", "objects/pack", "refs"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, name), 0o700))
	}
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return scratchRepo{dir}, err
}

func lines(list []string) string { return strings.Join(list, "\n") + "\n" }

func (r scratchRepo) git(ctx context.Context, input []string, stdout io.Writer, args ...string) error {
	return pipeGit(ctx, r.dir, []string{"GIT_DIR=."}, args, strings.NewReader(lines(input)), stdout)
}

// objectTypes returns the types of the named objects that exist, by name.
func (r scratchRepo) objectTypes(ctx context.Context, names []string) (map[string]string, error) {
	types := map[string]string{}
	if len(names) == 0 {
		return types, nil
	}
	var out strings.Builder
	if err := r.git(ctx, names, &out, "cat-file", "--batch-check=%(objecttype)"); err != nil {
		return nil, err
	}
	for i, line := range strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n") {
		if i < len(names) && !strings.Contains(line, " ") { // otherwise it is "NAME missing"
			types[names[i]] = line
		}
	}
	return types, nil
}

// writeBundle writes a header and then a pack with the objects that the revisions select.
func (r scratchRepo) writeBundle(ctx context.Context, path string, header Header, revisions []string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.WriteString(header.encode()); err == nil {
		err = r.git(ctx, revisions, file, "pack-objects", "--quiet", "--stdout", "--revs", "--thin", "--delta-base-offset")
	}
	return errors.Join(err, file.Close())
}
