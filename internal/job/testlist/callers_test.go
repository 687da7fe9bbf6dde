//go:build linux

package testlist

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/script"
)

// TestMain acts as `narwhal split` if the test binary has that name. It fails if it gets no tests.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "narwhal" {
		os.Exit(m.Run())
	}
	if input, _ := io.ReadAll(os.Stdin); len(input) > 0 || len(os.Args) > 2 {
		return
	}

	cause := ErrNoTests
	if os.Getenv("BROKEN") != "" {
		cause = os.ErrNotExist
	}
	if r := Report(os.Getenv(Variable)); r.CallerHandlesFailure(cause, false) {
		_ = r.Handled()
	} else {
		_ = r.Failed(cause)
	}
	os.Exit(2)
}

// expectReport runs each line as a step, which must pass in the shell. " ¶ " separates its entries, and the text after
// " § " is the file t.sh.
func expectReport(t *testing.T, want string, shells []string, lines string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.SplitSeq(strings.TrimSpace(lines), "\n") {
		commands, file, _ := strings.Cut(strings.TrimSpace(line), " § ")
		for _, shell := range shells {
			dir := t.TempDir()
			if err := errors.Join(
				os.Symlink(self, dir+"/narwhal"), os.WriteFile(dir+"/report", nil, 0o600),
				os.WriteFile(dir+"/none", nil, 0o600), os.WriteFile(dir+"/t.sh", []byte("#!/bin/sh\n"+file), 0o700),
			); err != nil {
				t.Fatal(err)
			}

			cmd := exec.CommandContext(t.Context(), shell, "-ec", Guard+script.New(strings.Split(commands, " ¶ ")).Args(shell)[0])
			cmd.Dir = dir
			cmd.Env = []string{"PATH=" + dir + ":/usr/bin:/bin", Variable + "=" + dir + "/report", "GORACE=atexit_sleep_ms=0"}
			out, err := cmd.CombinedOutput()
			if got := readRegular(dir + "/report"); err != nil || !strings.HasPrefix(got, want) {
				t.Errorf("%s: %s\nreport %q, error %v, output %q", shell, line, got, err, out)
			}
		}
	}
}

func TestHandledFailures(t *testing.T) {
	expectReport(t, handled, []string{"sh", "bash"}, `
		t=$(narwhal split <none) || t=; echo $t
		t="$(cat none | narwhal split)" || exit 0
		narwhal split >mine || echo "narwhal split failed" ¶ cat mine
		narwhal split && echo run || touch skipped
		narwhal split || [ $? = 2 ] || exit 1
		if narwhal split >mine; then cat mine; fi
		if ! t=$(narwhal split); then ¶ t=all ¶ fi ¶ echo $t
		! narwhal split
		t=$(BROKEN=1 narwhal split) || t=all
		while narwhal split; do :; done
		set +e ¶ t=$(narwhal split) ¶ set -e ¶ if [ -z "$t" ]; then t=all; fi
		set +e; narwhal split >mine; test -s mine || exit 0
		if [ -n "$(narwhal split <none)" ]; then narwhal split <none | xargs echo; fi
		if [ "$(narwhal split)" = "" ]; then :; else echo $(narwhal split); fi
		[ -z "$(narwhal split)" ] && exit 0 ¶ narwhal split | xargs echo
		[ "$(narwhal split)" ] && echo run || touch skipped
		if narwhal split | grep -q .; then echo run; fi
		if false; then :; elif [ -n "$(narwhal split)" ]; then narwhal split | cat; fi
		if false; then :; elif ! narwhal split | grep -q .; then :; else narwhal split | cat; fi
		while [ -n "$(narwhal split)" ]; do narwhal split | cat; done
		until [ -z "$(narwhal split)" ]; do narwhal split | cat; done
		if ! cat none | narwhal split | grep -q .; then exit 0; fi; cat none | narwhal split | cat
		t=$(narwhal split | sort) || t=
		run() { echo "$@"; "$@"; }; run narwhal split || touch skipped
		set +e ¶ t=$(narwhal split) ¶ status=$? ¶ set -e ¶ test $status = 2
		(narwhal split || true) | xargs -r echo
		echo $(narwhal split || cat none)
		narwhal split | xargs -r echo || true
		f() { narwhal split; }; t=$(f) || t=all
		f() { narwhal split || return 1; echo run; }; if f; then :; fi
		for i in 1; do case $i in 1) timeout 60 narwhal split || continue;; esac; done
		N=narwhal; "$N" split || exit 0
		sh -c 'narwhal split || exit 0'
		if narwhal split <none >mine; then narwhal split <none | cat; fi
		t=$(narwhal split <none) || t=; echo a >one; narwhal split <one | cat
		t=$(narwhal split <none) || t=; echo a | narwhal split | cat; echo $(narwhal split a)
		./t.sh | cat § cd /; t=$(narwhal split) || t=all
		sh t.sh § narwhal split; if [ $? != 2 ]; then exit 1; fi
		./t.sh || touch skipped § set -eu; narwhal split; echo run
		. ./t.sh; f § f() { narwhal split || touch skipped; }`)

	expectReport(t, handled, []string{"bash"}, `
		set +e; narwhal split; status=$?; if (( status )); then echo all; fi
		if [[ -n $(narwhal split) ]]; then echo run; fi
		set -o pipefail; narwhal split | cat || ok=
		set -o pipefail; if narwhal split | cat; then :; fi
		narwhal split | cat | cat ¶ test "${PIPESTATUS[0]}" = 2`)
}

// make ignores the status of $(shell ...), and of a recipe's line that starts with "-".
func TestMakeMayDiscardAFailure(t *testing.T) {
	step := []string{"sh", "-ec", "make test || exit 1"}
	for recipe, want := range map[string]bool{"narwhal split": false, "narwhal split || true": true} {
		if got := HandlesMissing(nil, []string{"sh", "-c", recipe}, []string{"make", "test"}, step); got != want {
			t.Errorf("%s: handled = %t, want %t", recipe, got, want)
		}
	}
}

func TestEmptyOutputDoesNotExcuseAMissingCommand(t *testing.T) {
	if HandlesMissing(nil, []string{"sh", "-ec", "if narwhal split a | grep -q .; then ./test; fi"}) {
		t.Error("the step would pass without its tests")
	}
}

func TestUnhandledFailures(t *testing.T) {
	expectReport(t, failed, []string{"sh", "bash"}, `
		narwhal split | xargs -r echo ¶ echo next
		narwhal split | cat || exit 1
		narwhal split | cat || status=$?
		if narwhal split | cat; then :; else exit 1; fi
		set +e; narwhal split | cat; exit $?
		set +e; echo $(narwhal split); exit $?
		echo $(narwhal split) || exit 1
		echo $(narwhal split || exit 1)
		die() { exit 1; }; (narwhal split || die) | cat
		export t=$(narwhal split) || exit 1
		for t in $(narwhal split); do echo $t || true; done
		narwhal split && echo run; echo next
		narwhal split & wait
		set +e; narwhal split >mine; echo "split: $?"; xargs -r false <mine
		set +e; narwhal split >mine; status=$?; echo $status; xargs -r false <mine
		BROKEN=1 narwhal split | grep -v slow >mine || true; xargs -r false <mine
		if [ -n "$(BROKEN=1 narwhal split)" ]; then echo run; fi
		if BROKEN=1 narwhal split | grep -q .; then echo run; fi
		set +e; narwhal split; echo next
		set +e; t=$(narwhal split <none); echo $t | xargs -r test; exit $?
		set +e ¶ t=$(narwhal split) ¶ echo $t | xargs -r test ¶ exit $?
		set +e; for i in 1; do narwhal split; done; echo next
		set +e; t=$(narwhal split); if [ -n "$other" ]; then :; fi
		set +e; t=$(narwhal split); [ -n "$t" ]; echo next
		ok=1; narwhal split | cat || ok=; test -n "$ok"
		run() { "$@" | cat; }; run narwhal split || exit 1
		run() { $1 $2 | cat; }; run narwhal split || exit 1
		run() { "$@" | cat; }; run ./t.sh || exit 1 § narwhal split
		[ -z "$(narwhal split | xargs -r echo)" ] || exit 1
		if narwhal split | xargs -r echo | grep -q .; then exit 1; fi
		if narwhal split | grep -q slow; then :; fi
		set +e; t=$(narwhal split); if true; then echo $t; elif [ -z "$t" ]; then :; fi
		if true; then :; elif [ -z "$(narwhal split)" ]; then exit 0; fi; narwhal split | cat
		while [ -n "$(narwhal split)" ]; do :; done; narwhal split | cat
		while [ -n "$(BROKEN=1 narwhal split)" ]; do :; done
		if narwhal split | grep -q .; then :; fi; narwhal split | cat
		if [ -z "$(narwhal split)" ]; then narwhal split | cat; fi
		./t.sh | cat § [ -n "$(narwhal split)" ] || exit 1
		for i in 1 2; do narwhal split | cat && exit 0 || echo again; done; exit 1
		narwhal split | cat && touch passed || true; test -e passed
		f() { narwhal split | cat || failed=1; }; f || true; test -z "$failed"
		f() { if narwhal split | cat; then exit 0; fi; }; f || true; exit 1
		f() { narwhal split; }; f | cat
		f() { narwhal split; echo run; }; f || exit 1
		narwhal split a || true; narwhal split | cat
		echo a | narwhal split || true; cat none | narwhal split | cat
		narwhal split <t.sh || true; eval 'narwhal split <none | cat'
		find none -exec narwhal split ';' || exit 1
		./t.sh || exit 1 § t=$(narwhal split); echo $t
		./t.sh § narwhal split; echo run || exit $?
		./t.sh | cat § set -e; narwhal split; echo run
		./t.sh | cat § narwhal split || exit 1`)

	expectReport(t, failed, []string{"bash"}, `
		mapfile -t tests < <(narwhal split) || exit 1
		(set -o pipefail); narwhal split | cat || exit 1`)
}
