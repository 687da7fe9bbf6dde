package archive_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/archive"
)

// linkedWorkspace returns a workspace with links to a directory outside it, as Bazel and Nix create.
func linkedWorkspace(t *testing.T) archive.Places {
	store := tree(t, t.TempDir(), map[string]string{"app": "built", "lib/a.jar": ""})
	root := tree(t, t.TempDir(), map[string]string{"build/x": "", "rel -> build": ""})
	must(t, os.Symlink("/etc", filepath.Join(store, "lib/etc")))
	for link, target := range map[string]string{"out": store, "abs": filepath.Join(root, "build"), "gone": "/no/such"} {
		must(t, os.Symlink(target, filepath.Join(root, link)))
	}
	return archive.Places{Root: root}
}

func TestPathsThroughLinks(t *testing.T) {
	places := linkedWorkspace(t)
	const all = "out out/app out/lib out/lib/a.jar out/lib/etc"
	for _, c := range []struct {
		paths, want, warning string
		outside              bool // requires FollowLinks
	}{
		{paths: "out/app", want: "out/app", outside: true},
		{paths: "out/", want: all, outside: true},
		{paths: "out/**", want: all, outside: true},
		{paths: "o*/", want: all, outside: true},
		{paths: "out/**/*.jar", want: "out/lib/a.jar", outside: true},
		{paths: "out out/app", want: "out/app", outside: true, warning: "out is a symbolic link"},
		{paths: "**/*.jar"},
		{paths: "out", want: "out", warning: "out is a symbolic link, and only the link is saved"},
		{paths: "rel", want: "rel"},
		{paths: "rel/", want: "rel rel/x"},
		{paths: "abs/x", want: "abs/x"},
		{paths: "gone/app", warning: "gone is a symbolic link whose target does not exist"},
	} {
		for _, follow := range []bool{true, false} {
			opts := archive.PackOptions{Places: places, Paths: strings.Fields(c.paths), FollowLinks: follow}
			if c.outside && !follow {
				if _, err := archive.Pack(t.Context(), io.Discard, opts); !errors.Is(err, archive.ErrOutsideLink) {
					t.Errorf("%s without FollowLinks: got %v", c.paths, err)
				}
				continue
			}
			data, sum := pack(t, opts)
			got, warnings := strings.Join(paths(sum), " "), strings.Join(sum.Warnings, "\n")
			if got != c.want || !strings.HasPrefix(warnings, c.warning) || c.warning == "" && warnings != "" {
				t.Errorf("%s, FollowLinks %t: got %q with warnings %q", c.paths, follow, got, warnings)
			}
			// Unpack with the options used to restore a cache.
			unpack(t, data, archive.UnpackOptions{Root: t.TempDir(), Paths: opts.Paths, OutsideLinks: true})
		}
	}
}
