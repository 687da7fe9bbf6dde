package access

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestMatches(t *testing.T) {
	alice := Caller{Name: "okta:alice", PersonID: "okta:17", Groups: []string{"okta:ops"}, Role: fsm.RoleReader}
	token := Caller{Name: "alice", Role: fsm.RoleAdmin}
	for _, c := range []struct {
		caller    Caller
		principal string
		want      bool
	}{
		{alice, "okta:alice", true},
		{alice, "okta:Alice", true},
		{alice, "id:okta:17", true},
		{alice, "group:okta:ops", true},
		{alice, "alice", false},
		{alice, "okta:17", false},
		{alice, "group:ops", false},
		{alice, "group:github:ops", false},
		{token, "alice", true},
		{token, "okta:alice", false},
		{token, "id:", false},
		{Anonymous(nil), "anybody", false},
	} {
		if got := c.caller.Matches(c.principal); got != c.want {
			t.Errorf("%s matches %q: got %v, want %v", c.caller.Name, c.principal, got, c.want)
		}
	}
}
