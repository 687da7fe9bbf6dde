package compat

import (
	"cmp"
	"fmt"
	"strconv"
)

// fieldSet has the scalar values of a document as text, by paths such as ".jobs[1].status".
type fieldSet map[string]string

// add adds a decoded JSON or CBOR value. The length of a list is the field "length".
func (f fieldSet) add(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			f.add(path+"."+name, field)
		}
	case map[any]any:
		for name, field := range value {
			f.add(fmt.Sprint(path, ".", name), field)
		}
	case []any:
		f[path+".length"] = strconv.Itoa(len(value))
		for i, element := range value {
			f.add(fmt.Sprintf("%s[%d]", path, i), element)
		}
	case string, []byte:
		f[path] = fmt.Sprintf("%q", value)
	default:
		f[path] = fmt.Sprint(value)
	}
}

func describeChange(path string, old, updated fieldSet) string {
	const absent = "nothing"
	return fmt.Sprintf("%s: changed from %.200s to %.200s", path, cmp.Or(old[path], absent), cmp.Or(updated[path], absent))
}
