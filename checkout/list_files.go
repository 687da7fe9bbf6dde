package checkout

import (
	"context"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// maxListing limits the output of git ls-tree, in bytes. A few kilobytes of nested trees can expand to millions of
// paths.
const maxListing = 64 << 20

var errListingTooLarge = fmt.Errorf("the list is larger than %d MiB", maxListing>>20)

// ListFiles calls visit for each file, symbolic link and submodule of a commit, with its mode in octal and its object
// ID. The commit must be in the mirror.
func (s *Mirrors) ListFiles(ctx context.Context, c fsm.Commit, visit func(path, mode, object string)) error {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return err
	}
	var out listing
	inv := invocation{gitDir: m.storeWith(ctx, c.SHA).dir, stdout: &out}
	err = m.git.run(ctx, inv, "ls-tree", "-r", "-z", "--full-tree", c.SHA)
	switch {
	case out.tooLarge:
		return fmt.Errorf("list the files of %s: %w", shortSHA(c.SHA), errListingTooLarge)
	case err != nil:
		return fmt.Errorf("list the files of %s: %w", shortSHA(c.SHA), localError(err))
	}
	for line := range strings.SplitSeq(out.text.String(), "\x00") { // MODE TYPE OBJECT, a tab, and the path
		header, path, _ := strings.Cut(line, "\t")
		if fields := strings.Fields(header); len(fields) == 3 {
			visit(path, fields[0], fields[2])
		}
	}
	return nil
}

// ReadBlob returns the contents of a file, or the target of a symbolic link, by an object ID from ListFiles.
func (s *Mirrors) ReadBlob(ctx context.Context, c fsm.Commit, object string) ([]byte, error) {
	if err := checkSHA(object); err != nil {
		return nil, err
	}
	return s.readObject(ctx, c, object, "blob")
}

// listing collects git's output up to maxListing bytes.
type listing struct {
	text     strings.Builder
	tooLarge bool
}

// Write implements io.Writer.
func (l *listing) Write(p []byte) (int, error) {
	if l.tooLarge = l.tooLarge || l.text.Len()+len(p) > maxListing; l.tooLarge {
		return 0, errListingTooLarge
	}
	return l.text.Write(p)
}
