package nativecheckout

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestLargeCheckout compares the shortcuts for a large checkout with the ordinary way.
func TestLargeCheckout(t *testing.T) {
	needs.Time(t)
	large := fmt.Sprintf(`mkdir many; cd many; seq %d | xargs touch; seq 100 | xargs -I{} sh -c 'echo {} >{}'; cd ..
		git add many; commit large; git tag -fam v3 v3`, keptcheckout.MinFiles)

	const hook = `mkdir ~/hooks; printf '#!/bin/sh\ntouch .git/hooked' >~/hooks/post-checkout; chmod +x ~/hooks/*
		git config --global core.hooksPath ~/hooks`

	for _, c := range []struct{ event, before, inputs string }{
		{"push", "", ""}, {"tag", "", "path=sub"}, {"push", "", "ref=main"}, {"push", "", "fetch-depth=0"},
		{"push", "", "sparse-checkout=b"}, {"push", hook, ""},
	} {
		result := func(isKept bool) []string {
			j := newJob(t)
			j.onRemote("export GIT_AUTHOR_DATE=2020-01-01T00:00:00Z GIT_COMMITTER_DATE=2020-01-01T00:00:00Z; " + large)
			j.setEvent(c.event)
			if isKept {
				j.kept = keptcheckout.Dir(filepath.Join(t.TempDir(), "kept"))
				j.Mounted = true
			}

			j.stage(c.inputs)
			if isKept && j.kept.IsEmpty() {
				t.Fatal("the checkout cannot be kept")
			}
			j.sh(j.Job.Checkout, "sleep 1; "+c.before) // git compares times in seconds, and the move changes some

			step := j.run(c.inputs)
			dir := filepath.Join(j.workspace, j.with(c.inputs).Get("path").String())
			objects := j.sh(dir, "git cat-file --batch-all-objects --batch-check | cksum; ls .git; git diff-index HEAD")
			return append(j.describe(step, dir), objects)
		}

		if differences := changes(result(false), result(true)); len(differences) > 0 {
			t.Errorf("%s with %q: the shortcuts change\n%.2000s", c.event, c.inputs, strings.Join(differences, "\n"))
		}
	}
}
