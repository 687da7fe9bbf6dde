package checkout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// has reports whether the commit is in the mirror.
func (m *mirror) has(ctx context.Context, sha string) (bool, error) {
	if _, err := os.Stat(filepath.Join(m.dir, "HEAD")); err != nil {
		return false, nil //nolint:nilerr // a missing mirror has no commits
	}
	o, err := withCheckedPacks(ctx, m, func() (object, error) { return m.info(ctx, sha) })
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil && !isRepository(m.dir): // the next fetch replaces it
		return false, nil
	case err != nil:
		return false, fmt.Errorf("look up commit %s: %w", shortSHA(sha), err)
	case o.kind != "commit":
		return false, fmt.Errorf("%s is a %s, not a commit: %w", shortSHA(sha), o.kind, ErrInvalid)
	}
	return true, nil
}

// tagMatches reports whether the commit's tag, if it has one, points to the commit in the mirror. The tag may have
// been created or moved after the commit was fetched.
func (m *mirror) tagMatches(ctx context.Context, c fsm.Commit) (bool, error) {
	if c.Tag() == "" {
		return true, nil
	}
	o, err := m.info(ctx, c.Ref+"^{commit}")
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look up tag %s: %w", c.Tag(), err)
	}
	return o.oid == c.SHA, nil
}

// info looks up an object by a git revision name, which must not contain a newline. It returns fs.ErrNotExist if
// there is no such object.
func (m *mirror) info(ctx context.Context, name string) (o object, err error) {
	err = m.withReader(ctx, func(r *reader) error {
		if err := r.request("info", name); err != nil {
			return err
		}
		o, err = r.header()
		return err
	})
	return o, err
}

// contents reads an object by a git revision name, which must not contain a newline. It returns fs.ErrNotExist if
// there is no such object.
func (m *mirror) contents(ctx context.Context, name string) (kind string, data []byte, err error) {
	err = m.withReader(ctx, func(r *reader) error {
		kind, data, err = r.read(name)
		return err
	})
	return kind, data, err
}

// lookUp returns the set of those object IDs that are in the mirror.
func (m *mirror) lookUp(ctx context.Context, oids []string) (map[string]bool, error) {
	present := map[string]bool{}
	if !isRepository(m.dir) {
		return present, nil
	}
	for chunk := range slices.Chunk(oids, 500) { // a request must fit into the pipe
		err := m.withReader(ctx, func(r *reader) error {
			if err := r.request("info", chunk...); err != nil {
				return err
			}
			for _, oid := range chunk {
				if _, err := r.header(); err == nil {
					present[oid] = true
				} else if !errors.Is(err, fs.ErrNotExist) {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("look up objects: %w", err)
		}
	}
	return present, nil
}

// presentObjects returns those object IDs that are in the mirror, sorted and without duplicates.
func (m *mirror) presentObjects(ctx context.Context, oids []string) ([]string, error) {
	present, err := m.lookUp(ctx, oids)
	return slices.Sorted(maps.Keys(present)), err
}

// missingObjects is like presentObjects, but returns the others.
func (m *mirror) missingObjects(ctx context.Context, oids []string) ([]string, error) {
	present, err := m.lookUp(ctx, oids)
	if err != nil {
		return nil, err
	}
	sorted := slices.Compact(slices.Sorted(slices.Values(oids)))
	return slices.DeleteFunc(sorted, func(oid string) bool { return present[oid] }), nil
}
