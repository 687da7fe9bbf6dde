package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

var (
	binary  string // path of the narwhal binary under test
	scratch string // a directory that lasts until all tests have ended
)

func TestMain(m *testing.M) {
	if os.Args[0] == browserLauncher {
		fmt.Fprintln(os.Stderr, "start the browser:", execBrowser(os.Args[1:]))
		os.Exit(1)
	}
	needs.ExitIfShort("these tests build narwhal and start clusters of processes")

	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = 1
	}
	os.Exit(code)
}

// run builds narwhal, unless $NARWHAL_TEST_BINARY names one, and runs the tests.
func run(m *testing.M) (code int, err error) {
	if scratch, err = os.MkdirTemp("", "narwhal-e2e-"); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, closeSharedCluster(), os.RemoveAll(scratch)) }()
	if binary = os.Getenv("NARWHAL_TEST_BINARY"); binary == "" {
		binary = filepath.Join(scratch, "narwhal")
		if err := testcluster.Build(context.Background(), "..", binary); err != nil {
			return 0, err
		}
	}
	return m.Run(), nil
}

// seeded returns a generator that is seeded with $NARWHAL_TEST_SEED, by default 1.
func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("NARWHAL_TEST_SEED"), "1"), 10, 64)
	must(t, err)
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}
