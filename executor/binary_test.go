package executor

import (
	"slices"
	"testing"
)

func TestParseLibraries(t *testing.T) {
	for name, c := range map[string]struct {
		list string
		want []string
	}{
		"glibc": {
			"\tlinux-vdso.so.1 (0x00007ffd)\n\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f00)\n" +
				"\t/lib64/ld-linux-x86-64.so.2 (0x00007f01)\n",
			[]string{"/lib/x86_64-linux-gnu/libc.so.6:/narwhal/lib/libc.so.6"},
		},
		"loader behind a link": {
			"\tlibc.so.6 => /opt/my libs/libc.so.6 (0x00007f00)\n" +
				"\t/lib64/ld-linux-x86-64.so.2 => /usr/lib64/ld-linux-x86-64.so.2 (0x00007f01)\n",
			[]string{"/opt/my libs/libc.so.6:/narwhal/lib/libc.so.6"},
		},
		"musl": {
			"\t/lib/ld-musl-x86_64.so.1 (0x7f00)\n\tlibc.musl-x86_64.so.1 => /lib/ld-musl-x86_64.so.1 (0x7f00)\n",
			[]string{"/lib/ld-musl-x86_64.so.1:/narwhal/lib/libc.musl-x86_64.so.1"},
		},
	} {
		var got []string
		for _, m := range parseLibraries(c.list) {
			got = append(got, m.Source+":"+m.Target)
			if !m.ReadOnly || needsLabel(m) {
				t.Errorf("%s: a container or SELinux could change the host's %s", name, m.Source)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: mounts = %q, want %q", name, got, c.want)
		}
	}
}
