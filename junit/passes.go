package junit

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/codepr/narwhal/fsm"
)

// hash returns a 32-bit hash of a test's name. Two names collide with a probability of one in four billion.
func hash(suite, name string) uint32 {
	sum := sha256.Sum256([]byte(suite + "\x00" + name))
	return binary.BigEndian.Uint32(sum[:])
}

// passes encodes TestReport.Passes in at most budget bytes: the sorted hashes of the tests that passed and never
// failed. If not all fit, it keeps the smallest hashes, so that every run keeps the same tests.
func (r *Reports) passes(budget int) []byte {
	failed := make(map[uint32]bool, len(r.failed))
	for key := range r.failed {
		failed[hash(key[0], key[1])] = true
	}
	all := slices.Clone(r.passed)
	slices.Sort(all)
	all = slices.DeleteFunc(slices.Compact(all), func(h uint32) bool { return failed[h] })
	var out []byte
	for _, h := range all[:min(len(all), fsm.MaxPasses, budget/4)] {
		out = binary.BigEndian.AppendUint32(out, h)
	}
	return out
}

// passedIn reports whether a test is known to have passed in a run.
func passedIn(r *fsm.TestReport, c *fsm.TestCase) bool {
	want, n := hash(c.Suite, c.Name), len(r.Passes)/4
	at := func(i int) uint32 { return binary.BigEndian.Uint32(r.Passes[4*i:]) }
	i := sort.Search(n, func(i int) bool { return at(i) >= want })
	return i < n && at(i) == want
}
