package vmtest

import (
	"fmt"
	"testing"
)

// testViews restores a cache as a view, and kills the node while the job changes it.
func testViews(t *testing.T, n *node) {
	const (
		cache = "cache: [{key: views, paths: [deps, ~/.cache/tool]}]\n"
		each  = "set -e; for d in deps ~/.cache/tool; do %s; done; "
		fill  = "mkdir -p $d/sub; head -c 1100000 /dev/urandom >$d/large; ln $d/large $d/hard; echo saved >$d/sub/file"
		check = "grep -x saved $d/sub/file; echo more >>$d/hard; cmp $d/large $d/hard"
		// mv would copy a directory that it cannot rename, and the file would get another inode.
		ruin   = "i=$(stat -c %i $d/large); mv $d $d.old; test $i = $(stat -c %i $d.old/large); rm -r $d.old"
		mounts = "echo mounts $(awk '$1 == \"narwhal-view\" {print $2}' /proc/mounts | sort); "
	)
	start := func(script string) build {
		return n.start(t, cache+fmt.Sprintf("steps: [{command: %q}]", script))
	}
	start(fmt.Sprintf(each, fill)).expectPass(t)

	b := start(mounts + fmt.Sprintf(each, check) + untilReleased + "; " + fmt.Sprintf(each, ruin))
	if got, want := b.awaitLine(t, "mounts"), "/narwhal/src /root"; got != want {
		t.Errorf("the job has views of %q, want %q", got, want)
	}
	b.awaitLine(t, "up")
	n.sh(t, "systemctl kill --kill-whom=main --signal=KILL narwhal")
	b.awaitAdoption(t)
	b.release(t)
	b.expectPass(t)

	b = start(mounts + fmt.Sprintf(each, check))
	if got := b.awaitLine(t, "mounts"); got == "" {
		t.Error("the job after the restart has no view")
	}
	b.expectPass(t)
	n.awaitNone(t, "grep -l narwhal-view /proc/[0-9]*/mounts 2>/dev/null || true")
}
