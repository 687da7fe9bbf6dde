package checkout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestHeads(t *testing.T) {
	for _, hash := range []string{"sha1", "sha256"} {
		o := originAt(t, t.TempDir(), "acme/api.git", hash)
		first := o.commit("refs/heads/main", files{"a": "1"})
		second := o.commit("refs/heads/team/dev", files{"a": "2"}, first)
		o.git("tag", "light", first)
		o.git("-c", "user.name=A", "-c", "user.email=a@b", "tag", "-a", "-m", "m", "v1", second)
		o.git("update-ref", "refs/pull/1/head", first)
		o.git("update-ref", "refs/notes/x", first)
		server := serve(t, filepath.Dir(filepath.Dir(o.dir)), nil)
		want := []Head{{"refs/heads/main", first}, {"refs/heads/team/dev", second}, {"refs/tags/light", first}, {"refs/tags/v1", second}}
		s := open(t)
		for _, url := range []string{"file://" + o.dir, server.URL + "/acme/api.git"} {
			got, err := s.Heads(t.Context(), url)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s of %s: %v, %v; want %v", hash, url, got, err, want)
			}
		}
		if repos := s.Have(); len(repos) != 0 {
			t.Errorf("Heads created the mirrors %v", repos)
		}
	}
}

func TestHeadsWithHostileInput(t *testing.T) {
	sha := strings.Repeat("ab", 20)
	got := parseHeads(sha + "\trefs/heads/ok\n" + sha + "\trefs/heads/--upload-pack=id/../x\n" + sha + "\trefs/heads/a b\n" +
		sha + "\trefs/pull/1/head\n" + "zz\trefs/heads/x\n" + strings.Repeat("0",
		40) + "\trefs/heads/zero\n" + sha + "\trefs/heads/other^{}\n" + sha + "\trefs/tags/\x1b[2J\nx")
	if want := []Head{{"refs/heads/ok", sha}}; !slices.Equal(got, want) {
		t.Errorf("parseHeads = %v, want only refs/heads/ok", got)
	}

	s := open(t, func(c *Config) { c.Protocols = []string{"http"} })
	ran := filepath.Join(t.TempDir(), "ran")
	for _, url := range []string{"ext::touch " + ran, "--upload-pack=touch " + ran, "file:///etc",
		"https://h/acme/api", "http://u:hunter2@h/acme/api", ""} {
		if _, err := s.Heads(t.Context(), url); !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrForbidden) ||
			strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s: %v", url, err)
		}
	}
	if exists(ran) {
		t.Error("a URL caused a command to run")
	}
	// A server that speaks Git protocol v0 and advertises too many refs.
	many := serve(t, t.TempDir(), func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		if r.URL.Query().Get("service") == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/x-git-upload-pack-advertisement")
		pkt := func(text string) { fmt.Fprintf(w, "%04x%s", len(text)+4, text) }
		pkt("# service=git-upload-pack\n")
		fmt.Fprint(w, "0000")
		pkt(sha + " refs/heads/first\x00\n")
		for i := range 80_000 {
			pkt(fmt.Sprintf("%s refs/heads/%06d\n", sha, i))
		}
		fmt.Fprint(w, "0000")
	})
	if heads, err := s.Heads(t.Context(), many.URL+"/acme/api"); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "MiB") {
		t.Errorf("%d heads, %v", len(heads), err)
	}
	stderr := &truncatingBuffer{limit: 100} // git's error output is limited too
	if _, err := io.Copy(stderr, strings.NewReader(strings.Repeat("x", 1000))); err != nil || len(stderr.String()) != 100 {
		t.Errorf("buffer kept %d bytes, %v; want 100", len(stderr.String()), err)
	}
}

// The server never responds, and the caller cancels.
func TestHeadsCanBeCanceled(t *testing.T) {
	requested := make(chan struct{}, 10)
	silent := serve(t, t.TempDir(), func(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
		requested <- struct{}{}
		<-r.Context().Done()
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	stop := context.AfterFunc(t.Context(), cancel)
	defer stop()
	s := open(t)
	go func() {
		<-requested
		cancel()
	}()
	if _, err := s.Heads(ctx, silent.URL+"/acme/api"); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// Heads must ignore the configuration of a repository in the working directory.
func TestHeadsIgnoresLocalRepository(t *testing.T) {
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", files{"a": "1"})
	s := open(t)
	dir := t.TempDir()
	gitIn(t, dir, nil, "init", "--quiet")
	gitIn(t, dir, nil, "config", "url.file:///nowhere.insteadOf", "file://"+o.dir)
	t.Chdir(dir)
	got, err := s.Heads(t.Context(), "file://"+o.dir)
	if err != nil || len(got) != 1 || got[0].SHA != sha {
		t.Errorf("Heads = %v, %v", got, err)
	}
	if left, err := os.ReadDir(s.git.home); err != nil || len(left) != 0 {
		t.Errorf("git left files in its HOME: %v, %v", left, err)
	}
}
