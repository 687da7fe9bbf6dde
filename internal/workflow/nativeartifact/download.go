package nativeartifact

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

func (c *call) download(ctx context.Context) error {
	name := c.in.text("name", "")
	ids := c.in.text("artifact-ids", "")
	pattern := c.in.text("pattern", "")
	path := c.in.text("path", "")
	merge := c.in.flag("merge-multiple")
	c.in.oneOf("github-token", "")
	c.in.text("repository", "") // only used with a token
	c.in.text("run-id", "")     // likewise
	if c.major >= 8 {
		c.in.oneOf("skip-decompress", "false", "False", "FALSE")
		c.in.oneOf("digest-mismatch", "", "error", "warn", "info", "ignore") // a zipped artifact has no digest
	}

	root, err := c.destination(path)
	if err != nil || !c.in.areKnown() {
		return errNeedsAction
	}
	selected, err := c.selectArtifacts(name, ids, pattern)
	if err != nil || slices.ContainsFunc(selected, func(a channel.Artifact) bool { return a.MediaType != "" }) {
		return errNeedsAction
	}

	isOnlyOne := len(selected) == 1 && c.major >= 5
	inRoot := name != "" || merge || isOnlyOne
	for _, a := range slices.Backward(selected) {
		dir := root
		if !inRoot {
			dir = filepath.Join(root, a.Name)
		}

		files, err := c.extract(ctx, a, dir)
		if err != nil {
			return err
		}
		c.Printf("downloaded artifact %s with ID %d: %s to %s", a.Name, a.ID, display.Count(files, "file"), dir)
	}

	if len(selected) == 0 {
		c.Printf("found no artifacts to download")
	}
	c.Outputs["download-path"] = root
	return nil
}

// destination returns the absolute path for the input "path".
func (c *call) destination(path string) (string, error) {
	path = cmp.Or(path, c.Getenv("GITHUB_WORKSPACE"))
	if rest, ok := strings.CutPrefix(path, "~"); ok {
		if c.Getenv("HOME") == "" {
			return "", errNeedsAction
		}
		path = c.Getenv("HOME") + rest
	}

	if filepath.IsAbs(path) {
		return filepath.Clean(path), nil
	}
	return filepath.Join(c.dir, path), nil
}

// selectArtifacts returns the artifacts for the inputs "name", "artifact-ids" and "pattern", newest first.
func (c *call) selectArtifacts(name, ids, pattern string) ([]channel.Artifact, error) {
	all := c.server.Artifacts(name)
	switch {
	case name != "" && (ids != "" || len(all) == 0):
		return nil, errNeedsAction
	case ids != "":
		return selectByID(all, ids)
	case name != "" || pattern == "":
		return all, nil
	case strings.ContainsAny(pattern, `?[]{}()!#\/`):
		return nil, errNeedsAction
	}

	return slices.DeleteFunc(all, func(a channel.Artifact) bool {
		matches, _ := filepath.Match(pattern, a.Name) // only * has a meaning
		isHidden := a.Name[0] == '.' && pattern[0] != '.'
		return !matches || isHidden
	}), nil
}

func selectByID(all []channel.Artifact, list string) ([]channel.Artifact, error) {
	var ids []string
	for id := range strings.SplitSeq(list, ",") {
		ids = append(ids, strings.TrimSpace(id))
	}

	all = slices.DeleteFunc(all, func(a channel.Artifact) bool { return !slices.Contains(ids, strconv.FormatUint(a.ID, 10)) })
	if len(all) < len(ids) {
		return nil, errNeedsAction
	}
	return all, nil
}

// extract writes the files of an artifact below dir, and returns their number. As with the action, they get neither
// their modes nor their times, and an existing file keeps its mode and its links.
func (c *call) extract(ctx context.Context, a channel.Artifact, dir string) (files int, err error) {
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(8 * runtime.GOMAXPROCS(0))

	created := make(map[string]bool)
	err = c.server.ReadArtifact(ctx, a, func(e archive.Entry, content io.Reader) error {
		if !isPlainName(e.Path) || !e.Mode.IsRegular() || e.Link != "" {
			return errNeedsAction
		}
		files++

		path := filepath.Join(dir, e.Path)
		if parent := filepath.Dir(path); !created[parent] {
			if err := os.MkdirAll(parent, 0o777); err != nil {
				return err
			}
			created[parent] = true
		}

		if e.Size > smallFileSize {
			return writeFile(path, content)
		}
		data := make([]byte, e.Size)
		if _, err := io.ReadFull(content, data); err != nil {
			return err
		}
		writers.Go(func() error { return writeFile(path, bytes.NewReader(data)) })
		return nil
	})

	if err = errors.Join(err, writers.Wait()); err == nil && files == 0 {
		err = errNeedsAction
	}
	return files, err
}

func writeFile(path string, content io.Reader) error {
	f, _, err := openRegular(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}

	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}
