package mask

import "testing"

func TestAddReachesOpenStreams(t *testing.T) {
	for name, c := range map[string]struct{ first, before, added, after, want string }{
		"empty set":             {"", "early late-value ", "late-value", "late-value.", "early late-value ***."},
		"held start of the old": {"first-secret", "a first-se", "late-value", "cret late-value", "a *** ***"},
		"held start of the new": {"first-secret", "a first-", "first-other", "other.", "a ***."},
		"new inside held text":  {"first-secret", "a first-sec", "rst-s", "ond", "a fi***econd"},
		"inside a masked span":  {"abababab", "x abababab", "baba", "y", "x ***y"},
	} {
		set := new(Set)
		set.Add(c.first)
		stream := set.Stream()
		out := stream.Append(nil, []byte(c.before))
		set.Add(c.added)
		if got := string(stream.Close(stream.Append(out, []byte(c.after)))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
