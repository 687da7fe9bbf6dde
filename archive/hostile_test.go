package archive_test

import (
	stdtar "archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/archive"
)

func compress(t testing.TB, data []byte) []byte {
	t.Helper()
	z, err := zstd.NewWriter(nil)
	must(t, err)
	out := z.EncodeAll(data, nil)
	must(t, z.Close())
	return out
}

func dir(name string) stdtar.Header {
	return stdtar.Header{Name: name, Typeflag: stdtar.TypeDir, Mode: 0o755}
}

func link(name, to string) stdtar.Header {
	return stdtar.Header{Name: name, Linkname: to, Typeflag: stdtar.TypeSymlink}
}

func hardLink(name, to string) stdtar.Header {
	return stdtar.Header{Name: name, Linkname: to, Typeflag: stdtar.TypeLink}
}

// evil returns the header of a file that contains "evil".
func evil(name string) stdtar.Header {
	return stdtar.Header{Name: name, Typeflag: stdtar.TypeReg, Mode: 0o644, Size: 4}
}

func rawTar(t testing.TB, headers ...stdtar.Header) []byte {
	t.Helper()
	var buf bytes.Buffer
	w := stdtar.NewWriter(&buf)
	for _, h := range headers {
		must(t, w.WriteHeader(&h))
		if h.Typeflag == stdtar.TypeReg {
			_, err := io.WriteString(w, strings.Repeat("evil", int(h.Size)/4))
			must(t, err)
		}
	}
	must(t, w.Close())
	return buf.Bytes()
}

func special(kind byte) stdtar.Header {
	return stdtar.Header{Name: "dev", Typeflag: kind, Mode: 0o666, Devmajor: 1, Devminor: 3}
}

// TestAttacks checks the result for each malicious archive, and that nothing outside the destination changes.
func TestAttacks(t *testing.T) {
	for name, c := range map[string]struct {
		entries  []stdtar.Header
		opts     archive.UnpackOptions
		existing map[string]string // files already in the destination
		want     error
	}{
		"parent":                 {entries: []stdtar.Header{evil("../outside/secret")}, want: archive.ErrUnsafe},
		"parent inside the path": {entries: []stdtar.Header{evil("a/../../outside/secret")}, want: archive.ErrUnsafe},
		"parent of home": {entries: []stdtar.Header{evil("~/../outside/secret")},
			opts: archive.UnpackOptions{Paths: []string{"~"}}, want: archive.ErrUnsafe},
		"absolute": {entries: []stdtar.Header{evil("OUTSIDE/secret")}, want: archive.ErrUnsafe},
		"absolute with paths": {entries: []stdtar.Header{evil("OUTSIDE/secret")},
			opts: archive.UnpackOptions{Paths: []string{"a", "/go"}}, want: archive.ErrUnsafe},
		"sibling of an allowed path": {entries: []stdtar.Header{evil("ab")},
			opts: archive.UnpackOptions{Paths: []string{"a"}}, want: archive.ErrUnsafe},
		"absolute, then parent": {entries: []stdtar.Header{evil("OUTSIDE/in/../secret")},
			opts: archive.UnpackOptions{Paths: []string{"OUTSIDE/in"}}, want: archive.ErrUnsafe},
		"double slash": {entries: []stdtar.Header{evil("/" + "OUTSIDE/secret")},
			opts: archive.UnpackOptions{Paths: []string{"a"}}, want: archive.ErrUnsafe},
		"backslash is an ordinary character":      {entries: []stdtar.Header{evil(`..\outside\secret`)}},
		"escaping link":                           {entries: []stdtar.Header{link("l", "../outside")}, want: archive.ErrUnsafe},
		"escaping link, absolute":                 {entries: []stdtar.Header{link("l", "OUTSIDE")}, want: archive.ErrUnsafe},
		"escaping link in a directory":            {entries: []stdtar.Header{link("d/l", "../../outside")}, want: archive.ErrUnsafe},
		"escaping link through other links":       {entries: []stdtar.Header{link("d", "."), link("l", "d/d/d/../../../../outside")}, want: archive.ErrUnsafe},
		"escaping link through later links":       {entries: []stdtar.Header{link("a", "d/.."), link("d", "x/.."), link("x", "."), link("z", "a/../outside")}, want: archive.ErrUnsafe},
		"escaping link, completed by a later one": {entries: []stdtar.Header{link("a", "d/.."), link("d", ".")}, want: archive.ErrUnsafe},
		"escaping link through many links": {entries: []stdtar.Header{link("d", "."), link("l", strings.Repeat("d/", 20)+"../outside")},
			want: archive.ErrUnsafe},
		"through a link": {entries: []stdtar.Header{link("l", "../outside"), evil("l/secret")},
			want: archive.ErrUnsafe},
		"through a link, allowed": {entries: []stdtar.Header{link("l", "OUTSIDE"), evil("l/secret")},
			opts: archive.UnpackOptions{OutsideLinks: true}, want: archive.ErrUnsafe},
		"through a link redeclared as a directory": {entries: []stdtar.Header{link("l", "OUTSIDE"), dir("l"), evil("l/secret")},
			opts: archive.UnpackOptions{OutsideLinks: true}, want: archive.ErrUnsafe},
		"link replaces a directory": {entries: []stdtar.Header{evil("l/x"), link("l", "OUTSIDE"), evil("l/secret")}, opts: archive.UnpackOptions{OutsideLinks: true}, want: archive.ErrUnsafe},
		"onto a link": {entries: []stdtar.Header{link("l", "OUTSIDE/secret"), evil("l")},
			opts: archive.UnpackOptions{OutsideLinks: true}, want: archive.ErrUnsafe},
		"onto an existing link": {entries: []stdtar.Header{evil("l")},
			existing: map[string]string{"l -> OUTSIDE/secret": ""}},
		"through an existing link": {entries: []stdtar.Header{evil("l/secret")},
			existing: map[string]string{"l -> OUTSIDE": ""}},
		"directory onto an existing link": {entries: []stdtar.Header{dir("l"), evil("l/secret")},
			existing: map[string]string{"l -> OUTSIDE": ""}},
		"escaping hard link":  {entries: []stdtar.Header{hardLink("l", "../outside/secret")}, want: archive.ErrUnsafe},
		"hard link, absolute": {entries: []stdtar.Header{hardLink("l", "OUTSIDE/secret")}, want: archive.ErrUnsafe},
		"hard link to a symbolic link": {entries: []stdtar.Header{link("y", "OUTSIDE/secret"), hardLink("l", "y")},
			opts: archive.UnpackOptions{OutsideLinks: true}, want: archive.ErrUnsafe},
		"hard link to a directory": {entries: []stdtar.Header{dir("d"), hardLink("l", "d")}, want: archive.ErrUnsafe},
		"hard link to an existing file": {entries: []stdtar.Header{hardLink("l", "mine")},
			existing: map[string]string{"mine": "m"}, want: archive.ErrUnsafe},
		"hard link, then write":      {entries: []stdtar.Header{evil("a"), hardLink("l", "a"), evil("l")}, want: archive.ErrUnsafe},
		"twice":                      {entries: []stdtar.Header{evil("a"), evil("a")}, want: archive.ErrUnsafe},
		"twice, spelled differently": {entries: []stdtar.Header{evil("a"), evil("./a")}, want: archive.ErrUnsafe},
		"file, then directory":       {entries: []stdtar.Header{evil("a"), evil("a/b")}, want: archive.ErrUnsafe},
		"directory, then file":       {entries: []stdtar.Header{evil("a/b"), evil("a")}, want: archive.ErrUnsafe},
		"the destination itself":     {entries: []stdtar.Header{evil("./.")}, want: archive.ErrUnsafe},
		"device":                     {entries: []stdtar.Header{special(stdtar.TypeChar)}, want: archive.ErrUnsafe},
		"block device":               {entries: []stdtar.Header{special(stdtar.TypeBlock)}, want: archive.ErrUnsafe},
		"fifo":                       {entries: []stdtar.Header{special(stdtar.TypeFifo)}, want: archive.ErrUnsafe},
		"overlong name":              {entries: []stdtar.Header{evil(strings.Repeat("a/", 5000) + "a")}, want: archive.ErrUnsafe},
		"empty link":                 {entries: []stdtar.Header{link("l", "")}, want: archive.ErrUnsafe},
		"too many bytes": {entries: []stdtar.Header{evil("a"), evil("b")},
			opts: archive.UnpackOptions{Limits: archive.Limits{Bytes: 7}}, want: archive.ErrTooLarge},
		"too many entries": {entries: []stdtar.Header{evil("a"), evil("b")},
			opts: archive.UnpackOptions{Limits: archive.Limits{Entries: 1}}, want: archive.ErrTooLarge},
		"setuid": {entries: []stdtar.Header{{Name: "s", Typeflag: stdtar.TypeReg, Mode: 0o4755, Size: 4}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			base := tree(t, t.TempDir(), map[string]string{"outside/secret": "secret", "root/": "", "home/": ""})
			outside := filepath.Join(base, "outside")
			for name := range c.existing {
				tree(t, filepath.Join(base, "root"), map[string]string{strings.ReplaceAll(name, "OUTSIDE", outside): "mine"})
			}
			for i := range c.entries {
				c.entries[i].Name = strings.ReplaceAll(c.entries[i].Name, "OUTSIDE", outside)
				c.entries[i].Linkname = strings.ReplaceAll(c.entries[i].Linkname, "OUTSIDE", outside)
			}
			for i := range c.opts.Paths {
				c.opts.Paths[i] = strings.ReplaceAll(c.opts.Paths[i], "OUTSIDE", outside)
			}
			c.opts.Places = archive.Places{Root: filepath.Join(base, "root"), Home: filepath.Join(base, "home")}
			data := compress(t, rawTar(t, c.entries...))
			_, err := archive.Unpack(context.Background(), bytes.NewReader(data), c.opts)
			if (err == nil) != (c.want == nil) || !errors.Is(err, c.want) {
				t.Errorf("want %v, got %v", c.want, err)
			}
			if got := files(t, outside); !maps.Equal(got, map[string]string{"secret": "-rw-r----- secret"}) {
				t.Errorf("outside directory changed: %v", got)
			}
			all := slices.Sorted(maps.Keys(files(t, base)))
			if slices.ContainsFunc(all, func(p string) bool {
				return !strings.HasPrefix(p, "root/") && !strings.HasPrefix(p, "home/") && !strings.HasPrefix(p, "outside/")
			}) {
				t.Errorf("files outside the destination: %v", all)
			}
			if info, err := os.Lstat(filepath.Join(outside, "secret")); err != nil || !info.ModTime().Equal(testModTime) {
				t.Errorf("the outside file was modified: %v, %v", info.ModTime(), err)
			}
			if info, err := os.Lstat(filepath.Join(base, "root/s")); err == nil && info.Mode() != 0o755 {
				t.Errorf("mode is %v", info.Mode())
			}
		})
	}
}

func TestBombs(t *testing.T) {
	var buf bytes.Buffer
	z, err := zstd.NewWriter(&buf)
	must(t, err)
	w := stdtar.NewWriter(z)
	zeros := make([]byte, 1<<20)
	must(t, w.WriteHeader(&stdtar.Header{Name: "zeros", Typeflag: stdtar.TypeReg, Mode: 0o644, Size: 300 << 20}))
	for range 300 {
		_, err := w.Write(zeros)
		must(t, err)
	}
	must(t, errors.Join(w.Close(), z.Close()))
	check := func(name string, limits archive.Limits, data []byte, want error) {
		t.Helper()
		_, err := archive.List(context.Background(), bytes.NewReader(data), limits)
		if !errors.Is(err, want) {
			t.Errorf("%s: want %v, got %v", name, want, err)
		}
		root := t.TempDir()
		_, err = archive.Unpack(context.Background(), bytes.NewReader(data),
			archive.UnpackOptions{Places: archive.Places{Root: root}, Limits: limits})
		if !errors.Is(err, want) {
			t.Errorf("%s: want %v, got %v", name, want, err)
		}
	}
	check("by ratio", archive.Limits{}, buf.Bytes(), archive.ErrTooLarge)
	check("by bytes", archive.Limits{Ratio: 1 << 40, Bytes: 299 << 20}, buf.Bytes(), archive.ErrTooLarge)
	check("allowed", archive.Limits{Ratio: 1 << 40}, buf.Bytes(), nil)

	// A header that claims a huge size, without the data.
	huge := rawTar(t, evil("a"))
	copy(huge[124:136], "77777777777\x00")
	sum := 0
	copy(huge[148:156], "        ")
	for _, b := range huge[:512] {
		sum += int(b)
	}
	copy(huge[148:156], fmt.Sprintf("%06o\x00 ", sum))
	check("size without data", archive.Limits{Bytes: 1 << 50}, compress(t, huge), archive.ErrCorrupt)
	check("a size over the limit", archive.Limits{Bytes: 1 << 30}, compress(t, huge), archive.ErrTooLarge)
	// A zstd window large enough to exhaust memory.
	check("a window of 2 GiB", archive.Limits{}, []byte{0x28, 0xb5, 0x2f, 0xfd, 0x00, 0xa8, 0, 0, 0, 0}, archive.ErrCorrupt)
	check("trailing data", archive.Limits{}, compress(t, append(rawTar(t, evil("a")), make([]byte, 3<<20)...)), archive.ErrCorrupt)
}

func TestBrokenStreams(t *testing.T) {
	src := tree(t, t.TempDir(), map[string]string{"a": strings.Repeat("some text ", 1000), "b": "b", "c/d": "d"})
	data, _ := pack(t, archive.PackOptions{Root: src, Paths: []string{"."}})
	try := func(name string, data []byte) {
		t.Helper()
		_, err := archive.Unpack(context.Background(), bytes.NewReader(data),
			archive.UnpackOptions{Root: t.TempDir()})
		if !errors.Is(err, archive.ErrCorrupt) {
			t.Errorf("%s: want ErrCorrupt, got %v", name, err)
		}
	}
	for n := range len(data) {
		if n == 0 {
			continue // covered below
		}
		try(fmt.Sprintf("the first %d of %d bytes", n, len(data)), data[:n])
	}
	z, err := zstd.NewReader(nil)
	must(t, err)
	defer z.Close()
	original, err := z.DecodeAll(data, nil)
	must(t, err)
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 0x10
		if decompressed, err := z.DecodeAll(flipped, nil); err == nil && bytes.Equal(decompressed, original) {
			continue // this bit does not affect the output
		}
		if _, err := archive.List(context.Background(), bytes.NewReader(flipped), archive.Limits{}); !errors.Is(err, archive.ErrCorrupt) {
			t.Errorf("byte %d flipped: want ErrCorrupt, got %v", i, err)
		}
	}
	try("no bytes", nil)
	try("text", []byte("this is no archive"))
	try("a tar without zstd", rawTar(t, evil("a")))

	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := archive.Unpack(ctx, bytes.NewReader(data),
		archive.UnpackOptions{Root: t.TempDir()}); !errors.Is(err, context.Canceled) {
		t.Errorf("want canceled, got %v", err)
	}
}

func FuzzUnpack(f *testing.F) {
	for _, entries := range [][]stdtar.Header{
		{evil("a"), dir("d"), evil("d/b"), link("l", "d"), hardLink("h", "a")}, {link("l", "../.."), evil("l/x")},
		{evil("~/x"), evil("/abs/y")}, {link("d", "."), link("l", "d/d/../..")},
	} {
		f.Add(rawTar(f, entries...))
	}
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	must(f, err)
	f.Fuzz(func(t *testing.T, data []byte) {
		packed := z.EncodeAll(data, nil)
		base := tree(t, t.TempDir(), map[string]string{"root/": "", "home/": ""})
		before := files(t, base)
		for _, paths := range [][]string{nil, {"~/x", "a", "d/*"}} {
			_, _ = archive.Unpack(context.Background(), bytes.NewReader(packed), archive.UnpackOptions{ // most inputs are invalid
				Places: archive.Places{Root: filepath.Join(base, "root"), Home: filepath.Join(base, "home")}, Paths: paths,
				Limits: archive.Limits{Bytes: 1 << 20, Entries: 100},
			})
		}
		for name := range files(t, base) {
			if _, ok := before[name]; !ok && !strings.HasPrefix(name, "root/") && !strings.HasPrefix(name, "home/x") {
				t.Errorf("wrote %s outside the allowed paths", name)
			}
		}
	})
}

// TestManyNames checks that List, which keeps names in memory, enforces Limits.Names, and that Count handles the
// same archive.
func TestManyNames(t *testing.T) {
	var headers []stdtar.Header
	for i := range 300 {
		headers = append(headers, evil(fmt.Sprintf("%d-%s", i, strings.Repeat("n", 1000))))
	}
	data := compress(t, rawTar(t, headers...))
	small := archive.Limits{Names: 200_000}
	if _, err := archive.List(t.Context(), bytes.NewReader(data), small); !errors.Is(err, archive.ErrTooLarge) ||
		!strings.Contains(err.Error(), "names of") {
		t.Errorf("List = %v, want ErrTooLarge for the names", err)
	}
	files, size, err := archive.Count(t.Context(), bytes.NewReader(data), archive.Limits{})
	if err != nil || files != 300 || size != 1200 {
		t.Errorf("counted %d files of %d bytes: %v", files, size, err)
	}
	if _, _, err := archive.Count(t.Context(), bytes.NewReader(data[:len(data)-8]), archive.Limits{}); err == nil {
		t.Error("Count accepted a truncated archive")
	}
}
