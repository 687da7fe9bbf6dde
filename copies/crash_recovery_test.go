package copies

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestTornOnAFullDisk checks that the crash marker can be created on a full disk.
func TestTornOnAFullDisk(t *testing.T) {
	needs.Root(t)
	disk := t.TempDir()
	if err := syscall.Mount("narwhal-test", disk, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatalf("mount tmpfs (requires the privilege to mount): %v", err)
	}
	defer func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	}()
	path := filepath.Join(disk, "log")
	if err := os.WriteFile(path, []byte("one\n\x00\x00\x00\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(disk, "others"), make([]byte, 2<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	withCluster(t, func(cluster *testCluster) {
		cluster.add("before", "after")
		cluster.nodes["before"].replicator.Torn(path)
		e := &entry{path: path}
		if err := cluster.nodes["after"].replicator.loadCrashState(e); err != nil || !e.torn || e.firstCrashSize != 8 ||
			e.lastCrashSize != 8 {
			t.Errorf("entry after restart = %+v, %v; want torn with both crash sizes 8", e, err)
		}
	})
}

// TestMergeReplica covers logs that lose data in one or two crashes, and replicas with holes. A dot stands for a lost byte.
func TestMergeReplica(t *testing.T) {
	missing := regexp.MustCompile(`[^\n]*\t-1\t(\d+) bytes are missing here[^\n]*`)
	dots := regexp.MustCompile(`\.`)
	for name, tt := range map[string]struct {
		log       string
		cut, last int64
		replica   string
		want      string
	}{
		"nothing lost":                          {"ab\ncd\n", 6, 6, "ab\ncd\n", "ab\ncd\n"},
		"hole":                                  {"a..cd\n", 6, 6, "ab\ncd\n", "ab\ncd\n"},
		"lost end":                              {"ab\nend\n", 3, 3, "ab\ncd\n", "ab\ncd\nend\n"},
		"same hole in the replica":              {"a..cd\nend\n", 6, 6, "a..cd\n", "acd\n[2]\nend\n"},
		"different holes":                       {"a..cd\n", 6, 6, "ab\n..\n", "ab\ncd\n"},
		"replica has the lost end, with a hole": {"ab\nend\n", 3, 3, "ab\nc..\n", "ab\nc\n[2]\nend\n"},
		"two crashes, first on an empty log":    {"a..cd\nend\n", 0, 6, "ab\n", "ab\ncd\nend\n"},
		"two crashes, replication continued":    {"ab\nc..f\nend\n", 3, 8, "ab\ncd\n", "ab\ncd\nf\nend\n"},
		"two crashes, replica has another end":  {"ab\nno.e\nend\n", 3, 8, "ab\ncd\n", "ab\ncd\nnoe\n[1]\nend\n"},
		"two crashes, no replica":               {"ab\nc..f\nend\n", 3, 8, "", "ab\ncf\n[2]\nend\n"},
		"later output is not duplicated":        {"ab\ncd\n", 3, 3, "ab\ncd\n", "ab\ncd\n"},
	} {
		got := mergeReplica(dots.ReplaceAll([]byte(tt.log), []byte{0}), 0, tt.cut, tt.last, dots.ReplaceAll([]byte(tt.replica), []byte{0}))
		if text := missing.ReplaceAllString(string(got), "[$1]"); text != tt.want {
			t.Errorf("%s: %q, want %q", name, text, tt.want)
		}
	}
}

// TestTruncatedLogStaysTruncated covers a log that exceeds its limit before a crash and is truncated when the job
// ends. Restoring must not undo the truncation.
func TestTruncatedLogStaysTruncated(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		a := n.startAttempt(7)
		a.w.Printf("one")
		a.w.Printf("two")
		advance(2 * time.Second)
		n.kill()
		n.start()
		n.replicator.Torn(a.path)
		n.replicator.Watch(a.ref, a.path)
		advance(2 * time.Second)
		if err := os.Truncate(a.path, int64(len(read(t, a.path))/2)); err != nil {
			t.Fatal(err)
		}
		n.finish(a)
		cluster.end(a.ref)
		advance(gossipWarmUp + 3*time.Second)
		cluster.checkSealed(a.ref, 1, "n1", "n2")
	})
}
