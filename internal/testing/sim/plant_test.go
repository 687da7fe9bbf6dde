package sim

import "reflect"

// maxSeedsToFind is the number of seeds within which a planted bug must be found. The rarest take about a hundred,
// and which those are changes with any change to the random draws.
const maxSeedsToFind = 2000

// combined lists the bugs that are harmless alone, because a second safeguard covers them. Both bugs are planted.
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
