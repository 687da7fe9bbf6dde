package sim

import "reflect"

// within is how many seeds may pass before a planted bug is found. The rarest take a hundred;
// which ones they are changes with whatever the simulation draws.
const maxSeedsToFind = 2000

// combined are bugs that do harm only together with another, since a second
// line holds: both are planted.
var combined = map[string]string{
	"NoResync": "WorkOncePerLeader",
}

// plant puts a bug in by its name in Bugs.
func plant(bugs *Bugs, name string) {
	reflect.ValueOf(bugs).Elem().FieldByName(name).SetBool(true)
	if with := combined[name]; with != "" {
		plant(bugs, with)
	}
}
