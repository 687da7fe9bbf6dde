package nativeartifact

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/glob"
	"github.com/codepr/narwhal/internal/workflow/results"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

func (c *call) upload(ctx context.Context) error {
	a := channel.Artifact{Name: c.in.text("name", "artifact")}
	patterns := c.in.text("path", "")
	overwrite := c.in.flag("overwrite")
	withHidden := c.in.flag("include-hidden-files")
	c.in.oneOf("if-no-files-found", "warn", "error", "ignore")
	c.in.oneOf("compression-level", "", "0", "1", "2", "3", "4", "5", "6", "7", "8", "9")
	if c.major >= 7 {
		c.in.oneOf("archive", "true", "True", "TRUE")
	}

	var err error
	a.Retention, err = c.retention()
	isDuplicate := !overwrite && c.server.HasArtifact(a.Name)
	if err != nil || !c.in.areKnown() || a.Check() != nil || isDuplicate {
		return errNeedsAction
	}

	root, files, err := c.findFiles(ctx, patterns, withHidden)
	if err != nil {
		return err
	}

	if c.server.HasArtifact(a.Name) {
		if err := c.server.DeleteArtifact(a.Name); err != nil {
			return err
		}
	}
	id, digest, err := c.server.SaveArtifact(a, func(add addEntry) error {
		return addFiles(ctx, root, files, add)
	})
	if err != nil {
		return err
	}

	c.Printf("uploaded artifact %s with ID %d: %s from %s", a.Name, id, display.Count(len(files), "file"), root)
	c.Outputs["artifact-id"] = strconv.FormatUint(id, 10)
	c.Outputs["artifact-digest"] = digest
	c.Outputs["artifact-url"] = fmt.Sprintf("%s/%s/actions/runs/%s/artifacts/%d",
		results.ServerURL(c.Getenv("GITHUB_SERVER_URL")), c.Getenv("GITHUB_REPOSITORY"), c.Getenv("GITHUB_RUN_ID"), id)
	return nil
}

// retention returns the input "retention-days". The action warns if it exceeds the repository's limit.
func (c *call) retention() (time.Duration, error) {
	text := c.in.text("retention-days", "")
	if text == "" {
		return 0, nil
	}

	days, err := strconv.ParseUint(text, 10, 16)
	limit, limitErr := strconv.ParseUint(c.Getenv("GITHUB_RETENTION_DAYS"), 10, 16)
	if err != nil || limitErr != nil || days > limit {
		return 0, errNeedsAction
	}
	return time.Duration(days) * 24 * time.Hour, nil
}

// findFiles returns the paths of the files to upload, and the directory that becomes the artifact's root.
func (c *call) findFiles(ctx context.Context, patterns string, withHidden bool) (root string, files []string, err error) {
	home := c.Getenv("HOME")
	lacksHome := strings.Contains(patterns, "~") && !filepath.IsAbs(home)
	if strings.ContainsAny(patterns, `?[\`) || lacksHome {
		return "", nil, errNeedsAction // package glob differs from the action in rare forms of these
	}

	search := glob.Search{
		FollowLinks: true,
		Skip:        func(path string) bool { return !withHidden && strings.HasPrefix(filepath.Base(path), ".") },
		Found: func(path string) error {
			files = append(files, path)
			return nil
		},
		StatError: ignoreNotExist,
	}
	if search.List, err = glob.Parse(patterns, c.dir, home); err == nil {
		err = search.Run(ctx)
	}
	if err != nil || len(files) == 0 {
		return "", nil, errNeedsAction
	}

	roots := search.Roots()
	if len(roots) == 1 && roots[0] == files[0] {
		return filepath.Dir(files[0]), files, nil
	}
	return commonAncestor(roots), files, nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// commonAncestor returns the longest path that is or contains each of some absolute paths.
func commonAncestor(paths []string) string {
	ancestor := paths[0]
	for _, path := range paths {
		for _, ok := glob.Within(ancestor, path); !ok; _, ok = glob.Within(ancestor, path) {
			ancestor = filepath.Dir(ancestor)
		}
	}
	return ancestor
}
