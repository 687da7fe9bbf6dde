package runnerprofile

import (
	"slices"
	"testing"
)

func TestCreatedNames(t *testing.T) {
	for script, want := range map[string][2]bool{ // the user runner, and the group docker
		"id runner || useradd -m runner; su runner":     {true, false},
		"sudo /usr/sbin/adduser --system \\\n 'runner'": {true, false},
		"groupadd -g 999 docker && useradd runner -m":   {true, true},
		"useradd -G docker -g runner bob":               {false, false},
		"adduser runner docker":                         {false, false},
		"groupadd runner":                               {false, false},
		"useradd bob\nchown runner file; docker ps":     {false, false},
	} {
		users, groups := createdNames([]string{script})
		if got := [2]bool{slices.Contains(users, User), slices.Contains(groups, dockerGroup)}; got != want {
			t.Errorf("%q: got %v, want %v", script, got, want)
		}
	}
}
