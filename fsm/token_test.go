package fsm

import (
	"testing"
	"time"
)

// Adding a token deletes the expired ones, even if the same entry has already revoked a token.
func TestExpiredTokensAreDeletedAfterRevoke(t *testing.T) {
	digest := func(first byte) []byte { return append([]byte{first}, make([]byte, 31)...) }
	s := New()
	apply := func(at time.Duration, c ...Command) {
		t.Helper()
		for i := range c {
			c[i].At = time.Unix(0, 0).Add(at)
		}
		var results []Result
		s, results = Apply(s, s.Index()+1, 1, c)
		for _, r := range results {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		if err := s.Verify(); err != nil {
			t.Fatal(err)
		}
	}
	add := func(first byte, due time.Duration) Command {
		token := APIToken{Digest: digest(first), Name: string('a' + rune(first)), Role: RoleReader}
		if due > 0 {
			token.Expires = time.Unix(0, 0).Add(due)
		}
		return Command{AddGrant: &AddAPIToken{Grant: token}}
	}
	apply(time.Second, add(0, 0), add(1, time.Minute), add(2, 0), add(3, 0), add(4, time.Minute))
	apply(time.Hour, Command{RemoveGrant: &RemoveAPIToken{ID: (&APIToken{Digest: digest(0)}).ID()}}, add(5, 0))
	if n := s.apiTokens.Len(); n != 3 {
		t.Errorf("%d tokens remain, want 3", n)
	}
}
