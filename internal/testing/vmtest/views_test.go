package vmtest

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
)

// testViews restores a cache as a view, and kills the node while the job changes it.
func testViews(t *testing.T, n *node) {
	const (
		cache = "cache: [{key: views, paths: [deps, ~/.cache/tool]}]\n"
		each  = "set -e; for d in deps ~/.cache/tool; do %s; done; "
		fill  = "mkdir -p $d/sub; head -c 1100000 /dev/urandom >$d/large; ln $d/large $d/hard; echo saved >$d/sub/file"
		check = "grep -x saved $d/sub/file; echo more >>$d/hard; cmp $d/large $d/hard"
		// mv would copy a directory that it cannot rename, and the file would get another inode.
		ruin   = "i=$(stat -c %i $d/large); mv $d /tmp/old; test $i = $(stat -c %i /tmp/old/large); rm -r /tmp/old"
		mounts = "touch /tmp/new; test $(stat -c %d . /tmp /tmp/new /bin/sh | uniq | wc -l) = 1 && " +
			"echo mounts $(awk '$1 == \"narwhal-view\" {print $2}' /proc/mounts | sort); "
	)
	start := func(script string) build {
		return n.start(t, cache+fmt.Sprintf("steps: [{command: %q}]", script))
	}
	start(fmt.Sprintf(each, fill)).expectPass(t)

	b := start(mounts + fmt.Sprintf(each, check) + untilReleased + "; " + fmt.Sprintf(each, ruin))
	if got, want := b.awaitLine(t, "mounts"), "/"; got != want {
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
	n.awaitNone(t, `grep -l narwhal-view /proc/[0-9]*/mounts 2>/dev/null || true
		find /var/lib/narwhal/attempts -mindepth 2 -maxdepth 2 -name views`)
}

// testViewOfCheckout changes the files of a large checkout, which the next job must get unchanged and without a new copy.
func testViewOfCheckout(t *testing.T, n *node) {
	const pipeline = "steps: [{command: 'grep -x saved many/0 && echo inode $(stat -c %i many/0) && echo 2 >>many/0 && rm many/1'}]"
	var files []string
	for i := range keptcheckout.MinFiles {
		files = append(files, fmt.Sprint("many/", i), "saved\n")
	}

	var inodes [2]string
	for i := range inodes {
		b := n.start(t, pipeline, files...)
		inodes[i] = b.awaitLine(t, "inode")
		b.expectPass(t)
		n.awaitNone(t, "ls -d /var/lib/narwhal/trees/*/proc/*/files/many >/dev/null 2>&1 || echo no kept checkout")
	}
	if inodes[0] != inodes[1] {
		t.Errorf("an unchanged file was written again; it had the inodes %q", inodes)
	}
}
