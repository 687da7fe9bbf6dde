package archive_test

import (
	"bytes"
	"maps"
	"os/exec"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/archive"
)

func packSubsets(t *testing.T) []byte {
	t.Helper()
	root := tree(t, t.TempDir(), map[string]string{
		"dist/app": "app", "dist/app.map": "map", "dist/build.log": "log", "dist/latest -> app": "", "test.log": "test", "x": "",
	})
	data, sum := pack(t, archive.PackOptions{Root: root, Subsets: []archive.Subset{
		{Name: "dist", Paths: []string{"dist/", "dist/app"}, Exclude: []string{"**/*.map"}},
		{Name: "logs", Paths: []string{"**/*.log"}},
		{Name: "dist-maps", Paths: []string{"dist/*.map"}},
	}})
	if sum.Files != 5 {
		t.Fatalf("packed %v, want each file once", paths(sum))
	}
	return data
}

func fileNames(sum archive.Summary) []string {
	names := make(map[string]bool)
	for _, e := range sum.Entries {
		if !e.Mode.IsDir() {
			names[e.Path] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func TestSubsets(t *testing.T) {
	data := packSubsets(t)
	for _, tt := range []struct{ subsets, want []string }{
		{nil, []string{"dist/app", "dist/app.map", "dist/build.log", "dist/latest", "test.log"}},
		{[]string{"dist"}, []string{"dist/app", "dist/build.log", "dist/latest"}},
		{[]string{"logs"}, []string{"dist/build.log", "test.log"}},
		{[]string{"logs", "dist-maps"}, []string{"dist/app.map", "dist/build.log", "test.log"}},
		{[]string{"unknown"}, nil},
	} {
		selected, filtered := t.TempDir(), t.TempDir()
		sum := unpack(t, data, archive.UnpackOptions{Root: selected, Subsets: tt.subsets})
		if got := fileNames(sum); !slices.Equal(got, tt.want) {
			t.Errorf("subsets %v: unpacked %v, want %v", tt.subsets, got, tt.want)
		}
		var out bytes.Buffer
		must(t, archive.Filter(t.Context(), &out, bytes.NewReader(data), tt.subsets, archive.Limits{}))
		unpack(t, out.Bytes(), archive.UnpackOptions{Root: filtered})
		if got, want := files(t, filtered), files(t, selected); !maps.Equal(got, want) {
			t.Errorf("subsets %v: the filtered archive has %v, want %v", tt.subsets, got, want)
		}
	}
}

func TestTarIgnoresSubsets(t *testing.T) {
	z, err := zstd.NewReader(bytes.NewReader(packSubsets(t)))
	must(t, err)
	defer z.Close()
	root := t.TempDir()
	tar := exec.CommandContext(t.Context(), "tar", "-x", "-f", "-", "-C", root)
	tar.Stdin = z
	if out, err := tar.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("tar: %v: %s", err, out)
	}
}
