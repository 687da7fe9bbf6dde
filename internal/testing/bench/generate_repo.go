package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
)

// repoSize describes a generated repository.
type repoSize struct {
	commits int
	files   int // in each commit
	mib     int // approximate size of the pack
}

// cachedRepo returns a bare repository in $NARWHAL_CACHE, and generates it if necessary. Like a repository on a forge,
// it has one pack with a bitmap.
func cachedRepo(ctx context.Context, size repoSize) (string, error) {
	name := fmt.Sprintf("repos/v1-%d-%d-%d.git", size.commits, size.files, size.mib)
	return cachedDir(name, func(dir string) error { return generateRepo(ctx, dir, size) })
}

// cachedDir returns a directory in $NARWHAL_CACHE. If it does not exist, generate fills it.
func cachedDir(name string, generate func(dir string) error) (string, error) {
	cache := os.Getenv("NARWHAL_CACHE")
	if cache == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", err
		}
		cache = filepath.Join(user, "narwhal")
	}
	dir := filepath.Join(cache, name)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	logf("generating %s", dir)
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(tmp)
	if err := generate(tmp); err != nil {
		return "", err
	}
	return dir, os.Rename(tmp, dir)
}

func generateRepo(ctx context.Context, dir string, size repoSize) error {
	if _, err := runIn(ctx, dir, "git", "init", "--quiet", "--bare", "--initial-branch=main"); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "git", "-c", "pack.compression=1", "fast-import", "--quiet")
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := errors.Join(writeCommits(in, size), in.Close(), cmd.Wait()); err != nil {
		return fmt.Errorf("git fast-import: %w", err)
	}
	_, err = runIn(ctx, dir, "git", "repack", "-q", "-a", "-d", "-f", "--write-bitmap-index")
	return err
}

// writeCommits writes a linear history for git fast-import. The first commit adds all files. Each later one replaces a
// part of three files, and every 200th has an annotated tag.
func writeCommits(to io.Writer, size repoSize) error {
	const (
		edits     = 3
		fileSize  = 5 << 10
		overhead  = 900 // pack bytes for a commit's object, trees and delta headers
		packRatio = 0.6 // pack bytes for each byte of text
	)
	budget := float64(size.mib<<20) - packRatio*float64(size.files*fileSize) - float64(overhead*size.commits)
	editSize := min(max(int(budget/packRatio)/(size.commits*edits), 16), fileSize)
	random, w := rand.New(rand.NewPCG(1, 2)), bufio.NewWriter(to)
	files := make([][]byte, size.files)
	edit := func(i, from, n int) {
		const alphabet = "etaoinshrdlu_( \n"
		for at := range n {
			files[i][from+at] = alphabet[random.IntN(len(alphabet))]
		}
		fmt.Fprintf(w, "M 100644 inline d%d/e%d/f%d.c\ndata %d\n%s\n", i%13, i%7, i, fileSize, files[i])
	}
	for n := range size.commits {
		author := fmt.Sprintf("bench <bench@example.org> %d +0000", 1_000_000_000+n*3600)
		fmt.Fprintf(w, "commit refs/heads/main\ncommitter %s\ndata <<END\nchange %d\nEND\n", author, n)
		for i := 0; n == 0 && i < len(files); i++ {
			files[i] = make([]byte, fileSize)
			edit(i, 0, fileSize)
		}
		for range edits {
			edit(random.IntN(len(files)), random.IntN(fileSize-editSize+1), editSize)
		}
		if n%200 == 100 {
			fmt.Fprintf(w, "tag v%d\nfrom refs/heads/main\ntagger %s\ndata <<END\nrelease\nEND\n", n/200, author)
		}
	}
	return w.Flush()
}
