package imagebuild

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// configured configures a fake buildah for a Dockerfile. It returns the build's arguments and the job log.
func configured(t *testing.T, version string, hasOverlay bool, dockerfile string) (string, error) {
	var log strings.Builder
	b := &buildah{cfg: &Config{Build: pipeline.ImageBuild{Context: ".", File: "Dockerfile"}}, layers: &store{}, dir: t.TempDir()}
	b.step = Step{
		Workspace: t.TempDir(), Getenv: noVariables,
		Logf: func(format string, args ...any) { fmt.Fprintf(&log, format+"\n", args...) },
		Exec: func(_ context.Context, args, _ []string, _ bool) (string, bool) {
			if slices.Contains(args, "--version") {
				return "buildah version " + version + " (image-spec 1.1.0)\n", true
			}
			conf, err := os.ReadFile(b.path("storage.conf"))
			return "Error: no overlay", err == nil && (hasOverlay || strings.Contains(string(conf), `driver = "vfs"`))
		},
	}
	must(t, os.WriteFile(filepath.Join(b.step.Workspace, "Dockerfile"), []byte(dockerfile), 0o644))
	err := b.configure(t.Context())
	args := strings.Join(b.buildArgs("", "image", "cache"), " ")
	return strings.NewReplacer(b.step.Workspace, "WORKSPACE", b.dir, "STORAGE").Replace(args + "\n" + log.String()), err
}

func TestVersionsOfBuildah(t *testing.T) {
	const (
		plain     = "FROM a\nRUN --mount=type=cache,target=/c --mount=target=/src echo $((1 <<2))\n"
		heredoc   = "FROM a\n\nrun \\\n  # why\n  cat <<-'END' >/a\n\ttext\n\tEND\n"
		stage     = "FROM a AS deps\r\nFROM a\r\nRUN \\\r\n --mount=type=bind,\\\r\nfrom=deps,source=/lib,target=/deps true\r\n"
		escaped   = "FROM a\nRUN cat >/a <<\\END\ntext\nEND\n"
		cache     = "FROM a AS deps\nFROM a\nRUN --mount=type=cache,from=deps,target=/c true\n"
		file      = "FROM a\nRUN --mount=type=bind,source=Dockerfile,target=/f true\n"
		unchanged = "--cache-to=cache WORKSPACE\n"
	)
	for name, c := range map[string]struct {
		version, dockerfile string
		noOverlay, refused  bool
		want                string
	}{
		"too old":                  {version: "1.27.4", refused: true, want: "1.28 or later"},
		"no version":               {version: "unknown", refused: true, want: "--builder-image"},
		"oldest":                   {version: "1.28.2", dockerfile: plain, want: unchanged},
		"next major version":       {version: "2.0.0", dockerfile: heredoc + stage + file, want: unchanged},
		"here-document, unknown":   {version: "1.32.0", dockerfile: heredoc, refused: true, want: "line 3 "},
		"here-document, unchecked": {version: "1.39.3", dockerfile: heredoc, want: "--no-cache WORKSPACE\n"},
		"here-document":            {version: "1.40.0", dockerfile: heredoc, want: unchanged},
		"stage, incomplete":        {version: "1.28.2", dockerfile: stage, want: "--no-cache WORKSPACE\n"},
		"here-document, escaped":   {version: "1.32.0", dockerfile: escaped, refused: true, want: "line 2 "},
		"stage in a cache mount":   {version: "1.28.2", dockerfile: cache, want: "--no-cache WORKSPACE\n"},
		"stage":                    {version: "1.29.0", dockerfile: stage, want: unchanged},
		"file, read-only":          {version: "1.43.2", dockerfile: file, want: "--cache-to=cache STORAGE/context\n"},
		"file":                     {version: "1.44.0", dockerfile: file, want: unchanged},
		"vfs":                      {version: "1.43.2", noOverlay: true, want: "each layer is a full copy"},
		"vfs cannot work":          {version: "1.44.0", noOverlay: true, refused: true, want: "Linux 5.11"},
	} {
		got, err := configured(t, c.version, !c.noOverlay, c.dockerfile)
		if err != nil {
			got = err.Error()
		}
		if _, refused := errors.AsType[ConfigError](err); refused != c.refused || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestCopyContext(t *testing.T) {
	workspace, target := t.TempDir(), t.TempDir()
	dir := filepath.Join(workspace, "web")
	must(t, errors.Join(
		os.MkdirAll(dir+"/private", 0o700), os.WriteFile(dir+"/private/run", []byte("text"), 0o600),
		os.Chmod(dir+"/private/run", 0o775), os.Symlink("/none", dir+"/link"), syscall.Mkfifo(dir+"/fifo", 0o600),
		os.WriteFile(target+"/of-an-earlier-try", nil, 0o600), os.Symlink(t.TempDir(), workspace+"/outside"),
	))
	must(t, copyContext(t.Context(), workspace, "web", target))
	var got []string
	must(t, fs.WalkDir(os.DirFS(target), ".", func(name string, _ fs.DirEntry, err error) error {
		info, statErr := os.Lstat(filepath.Join(target, name))
		if statErr == nil {
			got = append(got, fmt.Sprint(name, " ", info.Mode()))
		}
		return errors.Join(err, statErr)
	}))
	if want := []string{". drwx------", "link Lrwxrwxrwx", "private drwx------", "private/run -rwxrwxr-x"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if copyContext(t.Context(), workspace, "outside", target) == nil {
		t.Error("a directory outside the workspace was copied")
	}
}

func TestCopyContextWithNamesThatAreNotUTF8(t *testing.T) {
	const dir, file = "/caf\xe9", "/caf\xe9/men\xfa"
	workspace, target := t.TempDir(), t.TempDir()
	must(t, errors.Join(os.Mkdir(workspace+dir, 0o755), os.WriteFile(workspace+file, []byte("text"), 0o644)))
	must(t, copyContext(t.Context(), workspace, ".", target))
	if got, err := os.ReadFile(target + file); string(got) != "text" {
		t.Errorf("got %q, %v", got, err)
	}
}

// Without its ignore file, the copy would put the ignored files into the image.
func TestCopyContextWithLinkedIgnoreFile(t *testing.T) {
	workspace, target := t.TempDir(), t.TempDir()
	must(t, errors.Join(os.Mkdir(workspace+"/app", 0o755), os.WriteFile(workspace+"/.gitignore", []byte(".env"), 0o644),
		os.Symlink("../.gitignore", workspace+"/app/.dockerignore"), os.Symlink("../missing", workspace+"/app/.containerignore")))
	must(t, copyContext(t.Context(), workspace, "app", target))
	if got, err := os.ReadFile(target + "/.dockerignore"); string(got) != ".env" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLogNamesOmittedTags(t *testing.T) {
	const name = "api:latest${SUFFIX}"
	var log strings.Builder
	b := Builder{Config{Build: pipeline.ImageBuild{OmittedTags: []string{name}}}}
	step := Step{Workspace: t.TempDir(), Logf: func(format string, args ...any) { fmt.Fprintf(&log, format, args...) }}
	if _, err := b.Run(t.Context(), step); err == nil || !strings.Contains(log.String(), name) { // it has no Dockerfile
		t.Errorf("got %v and the log %q", err, log.String())
	}
}
