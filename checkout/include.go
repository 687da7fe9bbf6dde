package checkout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
)

// ReadDir returns the types of the entries of a directory in a commit that Ensure has fetched. The root is ".". A
// regular file has the type 0, and a submodule has fs.ModeIrregular. It returns fs.ErrNotExist if there is no such
// directory.
func (s *Mirrors) ReadDir(ctx context.Context, c fsm.Commit, path string) (map[string]fs.FileMode, error) {
	if !fs.ValidPath(path) || hasControl(path) {
		return nil, fmt.Errorf("read directory %q: %w", path, ErrInvalid)
	}
	name := c.SHA + ":" + path
	if path == "." {
		name = c.SHA + "^{tree}"
	}
	tree, err := s.readObject(ctx, c, name, "tree")
	if err != nil {
		return nil, fmt.Errorf("read directory %s of %s: %w", path, shortSHA(c.SHA), err)
	}
	items, err := parseTree(tree, len(c.SHA)/2)
	if err != nil {
		return nil, fmt.Errorf("read directory %s of %s: %w", path, shortSHA(c.SHA), err)
	}
	entries := make(map[string]fs.FileMode, len(items))
	for name, item := range items {
		entries[name] = bundle.EntryType(item.mode)
	}
	return entries, nil
}

// FetchPinned fetches a tag or a full commit SHA of the repository at c.CloneURL, and returns c with its SHA. A tag is
// looked up on the remote each time. FetchPinned returns fs.ErrNotExist if the remote has no such tag. The SHA of an
// annotated tag stands for its commit.
func (s *Mirrors) FetchPinned(ctx context.Context, c fsm.Commit, ref string) (fsm.Commit, error) {
	if sha := strings.ToLower(ref); checkSHA(sha) == nil {
		c.SHA = sha
		err := s.Ensure(ctx, c)
		if errors.Is(err, ErrInvalid) {
			if c.SHA = s.taggedCommit(ctx, c); c.SHA != sha {
				err = s.Ensure(ctx, c)
			}
		}
		return c, err
	}
	c.Ref = "refs/tags/" + strings.TrimPrefix(ref, "refs/tags/")
	if err := checkRef(c.Ref); err != nil {
		return c, errors.Join(fs.ErrNotExist, err)
	}
	sha, err := s.listHead(ctx, c)
	if err != nil {
		return c, markPermanent(err)
	}
	if c.SHA = sha; sha == "" {
		return c, fmt.Errorf("tag %s: %w", ref, fs.ErrNotExist)
	}
	return c, s.Ensure(ctx, c)
}

// taggedCommit returns the commit of the remote's annotated tag whose ID is c.SHA, or else c.SHA.
func (s *Mirrors) taggedCommit(ctx context.Context, c fsm.Commit) string {
	text, _ := s.git.listRemote(ctx, c.CloneURL, maxHeadsBytes, []string{"--tags"}) // the caller has a better error
	for _, tag := range parseRefs(text) {
		if tag.oid == c.SHA {
			return tag.target
		}
	}
	return c.SHA
}
