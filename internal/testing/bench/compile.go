package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// compilerImage has gcc and make. It is built by scripts/images.sh.
const compilerImage = "narwhal/debian:local"

const compileCommand = `make -s -j"$(nproc)"`

// compile compares a parallel compile in a job with the default resources, from the signed webhook to the status at the
// forge, with the same compile in a bare "docker run". The runs alternate.
func compile(ctx context.Context, b *bench, f *forge) error {
	const name = "bench/compile"
	repo, err := testcluster.NewRepository(f.dir(name), name)
	if err != nil {
		return err
	}
	files, rounds := cProject(envInt("FILES", 40)), envInt("ROUNDS", 5)
	p := push{repo: name}
	if p.after, err = repo.Commit("first", files); err != nil {
		return err
	}
	if err := f.add(ctx, name); err != nil {
		return err
	}
	logf("compiling %d times in a job and in a bare container, alternating", rounds+1)
	var built, bare []float64
	for i := range rounds + 1 { // the first round creates the mirror and the network
		files["round"], p.before = fmt.Sprint(i), p.after
		if p.after, err = repo.Commit("round", files); err != nil {
			return err
		}
		inJob, err := f.build(ctx, p)
		if err != nil {
			return err
		}
		inContainer, err := bareCompile(ctx, filepath.Join(b.dir, fmt.Sprint("bare-", i)), files)
		if err != nil {
			return err
		}
		built, bare = append(built, inJob.Seconds()), append(bare, inContainer.Seconds())
	}
	printMetric("status_p50_s", percentile(built[1:], 50))
	printMetric("bare_p50_s", percentile(bare[1:], 50))
	printMetric("ratio", percentile(built[1:], 50)/percentile(bare[1:], 50))
	return nil
}

// cProject returns a pipeline file, a Makefile and n independent C files.
func cProject(n int) map[string]string {
	files := map[string]string{
		"narwhal.yml": fmt.Sprintf("image: %s\nsteps: [{command: %q}]\n", compilerImage, compileCommand),
		"Makefile":    "CFLAGS = -O2\nlib.a: $(patsubst %.c,%.o,$(wildcard *.c))\n\tar rc $@ $^\n",
	}
	for file := range n {
		var text strings.Builder
		for i := range 100 {
			fmt.Fprintf(&text, `unsigned f%[1]d_%[2]d(unsigned *a, int n) {
	unsigned h = %[2]d;
	for (int i = 0; i < n; i++)
		for (int j = 0; j < 8; j++)
			h = a[i + j] & %[2]d ? h * %[3]d + a[j] : (h >> 3) ^ (a[i] / %[3]d);
	return h;
}
`, file, i+1, 2*(file+i)+3)
		}
		files[fmt.Sprintf("file%d.c", file)] = text.String()
	}
	return files
}

// bareCompile writes the files to a new directory, and returns how long "docker run" takes to compile them.
func bareCompile(ctx context.Context, dir string, files map[string]string) (time.Duration, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return 0, err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return 0, err
		}
	}
	start := time.Now()
	out, err := exec.CommandContext(ctx, "docker", "run", "--rm", "--volume", dir+":/src", "--workdir", "/src",
		compilerImage, "sh", "-c", compileCommand).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("docker run: %w: %s", err, out)
	}
	return time.Since(start), nil
}
