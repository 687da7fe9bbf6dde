package sample

import (
	"os"
	"testing"
)

func TestPasses(t *testing.T) { t.Log("output of a pass") }

func TestFails(t *testing.T) {
	t.Run("subtest", func(t *testing.T) { t.Error("seeds", os.Getenv("RAPID_SEED"), os.Getenv("NARWHAL_TEST_SEED")) })
}

func TestSkipsASubtest(t *testing.T) { t.Run("subtest", func(t *testing.T) { t.Skip() }) }

func TestExits(t *testing.T) {
	t.Log("output before the exit")
	os.Exit(3)
}

func TestNeverStarts(t *testing.T) {}
