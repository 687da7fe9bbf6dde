package sim

import "reflect"

// maxSeedsToFind is the number of seeds within which a planted bug must be found. The rarest bugs take about a
// hundred seeds. Any change to the random draws changes which bugs are rare.
const maxSeedsToFind = 2000

// combined maps a bug that a second safeguard hides to the bug that disables that safeguard. plant enables both.
var combined = map[string]string{
	"NoResync": "WorkOncePerLeader",
}

// plant enables the field of Bugs with the given name.
func plant(bugs *Bugs, name string) {
	reflect.ValueOf(bugs).Elem().FieldByName(name).SetBool(true)
	if with := combined[name]; with != "" {
		plant(bugs, with)
	}
}
