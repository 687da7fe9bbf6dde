package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// digestCommand prints a digest of the names and contents in the directory "files".
const digestCommand = `find files -type f -print0 | LC_ALL=C sort -z | xargs -0 cksum | cksum`

// fileTree is an archive of generated files.
type fileTree struct {
	archive string
	create  string // a job's command that unpacks them into the directory "files"
	check   string // a job's command that fails unless that directory has exactly these files
}

// newFileTree serves 200 MB in 20,000 files under a name.
func (t *typicalBench) newFileTree(ctx context.Context, name string) (fileTree, error) {
	const files, size = 20_000, 200e6

	dir, err := cachedDir("bench/files-v1", func(dir string) error {
		if err := writeSourceTree(filepath.Join(dir, "files"), files, size/files); err != nil {
			return err
		}
		return shell(ctx, `cd "$1"; `+digestCommand+` >digest; tar --zstd -C files -cf files.tar.zst .; rm -r files`, dir)
	})
	if err != nil {
		return fileTree{}, err
	}

	digest, err := os.ReadFile(filepath.Join(dir, "digest"))
	archive := filepath.Join(dir, "files.tar.zst")
	return fileTree{
		archive: archive,
		create:  unpackCommand(t.downloads.add(name+".tar.zst", archive), "files"),
		check:   fmt.Sprintf(`test "$(%s)" = %q`, digestCommand, strings.TrimSpace(string(digest))),
	}, err
}

// unpackCommand returns a job's command that downloads an archive into a directory.
func unpackCommand(url, dir string) string {
	return fmt.Sprintf("mkdir -p %[2]s && curl -fsS %[1]s | tar --zstd -x -C %[2]s", url, dir)
}

func extract(ctx context.Context, archive, dir string) error {
	return shell(ctx, `mkdir -p "$2" && tar -xf "$1" -C "$2" --use-compress-program unzstd`, archive, dir)
}

// newPath returns an unused path for a baseline's files. They stay until the run ends, because some file systems create
// files more slowly after many have been deleted.
func (t *typicalBench) newPath() string { return filepath.Join(t.dir, rand.Text()) }

// restoreWorkflowText has the arguments: whether the cache must hit, and a command.
const restoreWorkflowText = workflowHeader + `      - {name: restore, id: cache, uses: actions/cache@v4, with: {path: files, key: files}}
      - run: test "${{ steps.cache.outputs.cache-hit == 'true' }}" = %t
      - {name: use, run: %q}
`

// restoreCache compares the step of actions/cache with tar and zstd on the host. The next steps read every file.
func (t *typicalBench) restoreCache(ctx context.Context) error {
	tree, err := t.newFileTree(ctx, "cache")
	if err != nil {
		return err
	}
	p, err := t.newProject(ctx, "restore", nil)
	if err != nil {
		return err
	}
	if _, err := p.push(ctx, map[string]string{workflowPath: fmt.Sprintf(restoreWorkflowText, false, tree.create)}); err != nil {
		return err
	}

	s, err := t.measure("restore", func(s samples) error {
		build, err := p.push(ctx, map[string]string{workflowPath: fmt.Sprintf(restoreWorkflowText, true, tree.check)})
		if err != nil {
			return err
		}

		s.add("restore_job_ms", build.status)
		return errors.Join(
			s.addStep("restore_ms", build.attempt(0), "restore"),
			s.addStep("restore_read_ms", build.attempt(0), "use"),
			s.addTime("restore_tar_ms", func() error { return extract(ctx, tree.archive, t.newPath()) }))
	})
	if err != nil {
		return err
	}

	s.print("restore_read_ms", "restore_job_ms")
	s.printRatio("restore_ratio", "restore_ms", "restore_tar_ms")
	return nil
}

// The two pipelines have the arguments: the commands that create and check the files.
const (
	artifactWorkflowText = `on: push
jobs:
  first:
    runs-on: ubuntu-latest
    steps:
      - {name: create, run: %q}
      - {uses: actions/upload-artifact@v4, with: {name: files, path: files}}
  second:
    needs: first
    runs-on: ubuntu-latest
    steps:
      - {uses: actions/download-artifact@v4, with: {name: files, path: files}}
      - {name: check, run: %q}
`
	artifactPipelineText = "image: " + runnerImage + `
clone: {skip: true}
jobs:
  first:
    steps: [{name: create, command: %q}]
    artifacts: {paths: [files/]}
  second:
    needs: [first]
    steps: [{name: check, command: %q}]
`
)

// passArtifact compares the artifact actions with the key "artifacts". Each time runs from the end of the step that
// creates the files to the start of the other job's step that reads them.
func (t *typicalBench) passArtifact(ctx context.Context) error {
	tree, err := t.newFileTree(ctx, "artifact")
	if err != nil {
		return err
	}
	workflow, err := t.newProject(ctx, "artifact-actions", nil)
	if err != nil {
		return err
	}
	native, err := t.newProject(ctx, "artifact-key", nil)
	if err != nil {
		return err
	}

	run := func(s samples, key string, p *project, file, text string) error {
		build, err := p.push(ctx, map[string]string{file: fmt.Sprintf(text, tree.create, tree.check)})
		if err != nil {
			return err
		}

		first, second := build.attempt(0), build.attempt(1)
		_, created, err := stepSpan(first, "create")
		s.add(key+"_ms", second.Steps[len(second.Steps)-1].StartedAt.Sub(created))
		s.add(key+"_save_ms", second.AssignedAt.Sub(created))
		return err
	}
	workflowText := artifactWorkflowText
	if os.Getenv("CLIENT") != "" { // narwhal performs only releases itself
		workflowText = strings.ReplaceAll(workflowText, "@v4", "@main")
	}

	s, err := t.measure("artifact", func(s samples) error {
		if err := run(s, "artifact", workflow, workflowPath, workflowText); err != nil {
			return err
		}
		return run(s, "artifact_key", native, "narwhal.yml", artifactPipelineText)
	})
	if err != nil {
		return err
	}

	s.print("artifact_save_ms", "artifact_key_save_ms")
	s.printRatio("artifact_ratio", "artifact_ms", "artifact_key_ms")
	return nil
}

// checkoutWorkflowText checks the commit, the changed file and the number of files, which is its argument.
const checkoutWorkflowText = `on: push
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - {name: checkout, uses: actions/checkout@v4}
      - name: check
        run: |
          test "$(git rev-parse HEAD)" = "$GITHUB_SHA"
          test "$(git hash-object changed)" = "$(git rev-parse HEAD:changed)"
          test "$(find d* -type f | wc -l)" = %d
          test -z "$(git status --porcelain)"
`

// nextCheckout measures the time from a job's assignment to the end of actions/checkout, for a commit that changes one
// of 100,000 (FILES) files. The baseline is git's fastest fresh checkout: it copies no objects, and uses all cores.
func (t *typicalBench) nextCheckout(ctx context.Context) error {
	files := envInt("FILES", 100_000)
	source, err := cachedDir(fmt.Sprintf("bench/tree-v1-%d.git", files), func(dir string) error {
		if err := writeSourceTree(filepath.Join(dir, "files"), files, 2<<10); err != nil {
			return err
		}
		return shell(ctx, `cd "$1"; git init -q --bare -b main; export GIT_DIR=$1 GIT_WORK_TREE=$1/files; cd files
			git -c core.bigFileThreshold=1 add .
			git -c user.name=bench -c user.email=bench@example.org -c gc.auto=0 commit -qm files
			git repack -qad --window=0; cd ..; rm -r files index`, dir)
	})
	if err != nil {
		return err
	}

	// The sparse checkout keeps the generated files out of the forge's working tree.
	p, err := t.newProject(ctx, "checkout", func(dir string) error {
		return shell(ctx, `cd "$1"; cp "$2"/objects/pack/* .git/objects/pack; git sparse-checkout set .github
			git reset -q --hard "$(git -C "$2" rev-parse main)"`, dir, source)
	})
	if err != nil {
		return err
	}

	s, err := t.measure("checkout", func(s samples) error {
		build, err := p.push(ctx, map[string]string{workflowPath: fmt.Sprintf(checkoutWorkflowText, files), "changed": p.head})
		if err != nil {
			return err
		}

		a := build.attempt(0)
		_, ended, err := stepSpan(a, "checkout")
		s.add("checkout_ms", ended.Sub(a.AssignedAt))
		s.add("checkout_job_ms", build.status)
		return errors.Join(err, s.addStep("checkout_read_ms", a, "check"),
			s.addTime("checkout_fresh_ms", func() error {
				return shell(ctx, `git -c checkout.workers=0 clone -q --shared "$1" "$2"`, p.Dir, t.newPath())
			}))
	})
	if err != nil {
		return err
	}

	s.print("checkout_read_ms", "checkout_job_ms")
	s.printRatio("checkout_ratio", "checkout_ms", "checkout_fresh_ms")
	return nil
}
