// Package needs lets a test declare what it needs besides Go, git and a shell.
//
// With -short, such a test is skipped. Otherwise it is never skipped, so a missing dependency cannot hide a failure.
// If $NARWHAL_TEST_SCRIPTS names the directory scripts, as it does in "make test-one", the dependency is installed first.
package needs

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Root declares that a test mounts file systems, changes owners or creates namespaces.
func Root(t testing.TB) {
	t.Helper()
	skipIfShort(t, "root")

	if os.Geteuid() != 0 {
		t.Fatal("this test needs root; -short skips it")
	}
}

// Time declares that a test takes too long for "make quick".
func Time(t testing.TB) {
	t.Helper()
	skipIfShort(t, "several seconds")
}

// Packages declares the servers and tools that a test runs, by their names in scripts/deps.sh.
func Packages(t testing.TB, names ...string) {
	t.Helper()
	skipIfShort(t, strings.Join(names, ", "))
	install(t, "deps.sh", names)
}

// Docker declares that a test needs the engine and images, by their names in scripts/images.sh. It includes busybox.
func Docker(t testing.TB, images ...string) {
	t.Helper()
	Packages(t, "docker")
	install(t, "images.sh", append([]string{"busybox"}, images...))
}

// ExitIfShort skips all tests of a package. TestMain calls it before it builds or starts anything.
func ExitIfShort(reason string) {
	flag.Parse()
	if testing.Short() {
		fmt.Println("skipped with -short:", reason)
		os.Exit(0)
	}
}

func skipIfShort(t testing.TB, what string) {
	t.Helper()
	if testing.Short() {
		t.Skip("needs " + what)
	}
}

var (
	// These are read at the start, because tests change the environment.
	scriptDir = os.Getenv("NARWHAL_TEST_SCRIPTS")
	environ   = os.Environ()

	mu        sync.Mutex
	installed = make(map[[2]string]bool) // by script and name
)

func install(t testing.TB, script string, names []string) {
	t.Helper()
	if scriptDir == "" {
		return
	}

	mu.Lock()
	defer mu.Unlock()
	for _, name := range names {
		key := [2]string{script, name}
		if installed[key] {
			continue
		}

		cmd := exec.Command(filepath.Join(scriptDir, script), name)
		cmd.Env = environ
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			t.Fatalf("scripts/%s %s: %v", script, name, err)
		}
		installed[key] = true
	}
}
