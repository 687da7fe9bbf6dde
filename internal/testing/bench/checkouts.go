package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
	workflowsteps "github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/pipeline"
)

// writeSourceTree writes n files of about size bytes in nested directories. They consist of random words, so they
// compress like source code.
func writeSourceTree(dir string, n, size int) error {
	random := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 2000)
	for i := range words {
		words[i] = fmt.Sprintf("w%x", random.Uint32()>>(random.IntN(24)))
	}
	for i := range n {
		path := filepath.Join(dir, fmt.Sprintf("d%d/e%d/f%d.go", i%17, i%53, i))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		var text bytes.Buffer
		for want := size/2 + random.IntN(size); text.Len() < want; {
			text.WriteString(words[random.IntN(len(words))])
			text.WriteByte(" \n"[random.IntN(8)/7])
		}
		if err := os.WriteFile(path, text.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// checkouts compares a checkout of 1,700 files from a warm mirror with three ways to do the same with git, in
// alternating runs. It then does the same for a step that uses actions/checkout.
//
// The three ways are git archive, git worktree and git clone --shared. The step also packs its own objects, so its baseline
// is git fetch --depth=1 from the mirror and git checkout.
func checkouts(ctx context.Context, b *bench) error {
	const files = 1700
	n := envInt("N", 15)
	if err := writeSourceTree(b.repo.Dir, files, 16<<10); err != nil {
		return err
	}
	sha, err := b.repo.Commit("sources", nil)
	if err != nil {
		return err
	}
	log := slog.New(slog.DiscardHandler)
	mirrors, err := checkout.Open(checkout.Config{Dir: filepath.Join(b.dir, "mirrors"), Protocols: []string{"file"}}, log)
	if err != nil {
		return err
	}
	defer func() { _ = mirrors.Close() }()
	commit := fsm.Commit{Repo: b.repo.Name, CloneURL: b.repo.URL(), SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush}
	if err := mirrors.Ensure(ctx, commit); err != nil {
		return err
	}
	bare := filepath.Dir(mirrors.ObjectsDir(commit))
	methods := []checkoutMethod{
		{"narwhal", func(dir string) error {
			if err := os.Mkdir(dir, 0o755); err != nil {
				return err
			}
			return mirrors.Checkout(ctx, commit, pipeline.Clone{}, dir)
		}},
		{"archive", func(dir string) error {
			return shell(ctx, `mkdir "$1" && git --git-dir="$2" archive "$3" | tar -x -C "$1"`, dir, bare, sha)
		}},
		{"worktree", func(dir string) error {
			return shell(ctx, `git --git-dir="$2" worktree add -q --detach "$1" "$3"`, dir, bare, sha)
		}},
		{"shared", func(dir string) error {
			return shell(ctx, `git clone -q --shared --no-checkout "$2" "$1" && git -C "$1" checkout -q --detach "$3"`,
				dir, bare, sha)
		}},
	}
	if err := compareCheckouts(b.dir, n, methods, "ratio_p50"); err != nil {
		return err
	}

	return compareCheckouts(b.dir, n, []checkoutMethod{
		{"step", func(dir string) error { return runCheckoutStep(ctx, mirrors, commit, dir) }},
		{"fetch", func(dir string) error {
			return shell(ctx, `git init -q "$1" && cd "$1" && git fetch -q --depth=1 "$2" "$3" && git checkout -q "$3"`, dir, bare, sha)
		}},
	}, "step_ratio_p50")
}

type checkoutMethod struct {
	name string
	make func(dir string) error
}

// compareCheckouts prints the median time of each method, and the ratio of the first to the fastest other one.
func compareCheckouts(parent string, n int, methods []checkoutMethod, ratioKey string) error {
	logf("checking out %d times: %d methods, alternating", n, len(methods))
	took := make([][]float64, len(methods))
	for i := range n + 1 {
		for m := range methods {
			dir := filepath.Join(parent, fmt.Sprintf("work-%d-%d", i, m))
			start := time.Now()
			if err := methods[m].make(dir); err != nil {
				return fmt.Errorf("%s: %w", methods[m].name, err)
			}
			elapsed := milliseconds(time.Since(start))
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
			if i > 0 { // the first round is a warm-up
				took[m] = append(took[m], elapsed)
			}
		}
	}

	fastest := 0.0
	for m := range methods {
		median := percentile(took[m], 50)
		printMetric(methods[m].name+"_p50_ms", median)
		if m > 0 && (fastest == 0 || median < fastest) {
			fastest = median
		}
	}
	printMetric(ratioKey, percentile(took[0], 50)/fastest)
	return nil
}

// runCheckoutStep does the work of the node and of the supervisor for a step that uses actions/checkout.
func runCheckoutStep(ctx context.Context, mirrors *checkout.Mirrors, c fsm.Commit, dir string) error {
	staged := nativecheckout.Staged{Checkout: jobspec.Checkout{Depth: 1}, Dir: "0", SHA: c.SHA}
	stagedDir := filepath.Join(dir, staged.Dir)
	if err := os.MkdirAll(stagedDir, 0o755); err != nil {
		return err
	}

	_, err := mirrors.Stage(ctx, c, staged.Checkout, stagedDir, func(error) {})
	if err = errors.Join(err, nativecheckout.WriteList(dir, []nativecheckout.Staged{staged})); err != nil {
		return err
	}

	mover := nativecheckout.Mover{Job: &workflowsteps.Job{Checkout: dir, Temp: dir}, Git: runGit}
	github := map[string]string{"repository": c.Repo, "ref": c.Ref, "sha": c.SHA, "workspace": filepath.Join(dir, "workspace")}
	_, err = mover.Run(ctx, &workflowsteps.NativeStep{
		Uses: "actions/checkout@v4", Inputs: expr.Map(), GitHub: expr.Strings(github), First: true,
		Env: append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null"), Printf: func(string, ...any) {}, Outputs: map[string]string{},
	})
	return err
}

func runGit(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	cmd.Env = env

	out, err := cmd.Output()
	return string(bytes.TrimSpace(out)), err
}

// shell runs a script with arguments.
func shell(ctx context.Context, script string, args ...string) error {
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-eo", "pipefail", "-c", script, "bench"}, args...)...)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
