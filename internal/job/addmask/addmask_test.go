package addmask

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/joblog/mask"
)

func TestTheNodeHasAllValuesOrKnowsThatItLacksSome(t *testing.T) {
	key := NewKey()
	list := &List{Mask: new(mask.Set), Out: t.TempDir()}
	check := func(when string, key Key, wantKnown bool, want ...string) {
		t.Helper()
		if got, known := key.Values(list.Out); known != wantKnown || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, known: %v", when, got, known)
		}
	}

	check("without values", Key{}, true)
	check("with an older supervisor", Key{Unreported: true}, false)

	const value = "hunter22\xff"
	if err := list.Add(value); err != nil {
		t.Fatal(err)
	}
	check("before the steps end", key, false)

	if err := list.Publish(key.Public()); err != nil {
		t.Fatal(err)
	}
	check("at the end", key, true, value)
	check("with another key", NewKey(), false)
	check("without a key", Key{}, false)

	if data, err := os.ReadFile(filepath.Join(list.Out, file)); err != nil || strings.Contains(string(data), value) {
		t.Errorf("the file has %q, %v", data, err)
	}

	list.Out = t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(list.Out, file), 0o644); err != nil {
		t.Fatal(err)
	}
	check("with a pipe", key, false)
}
