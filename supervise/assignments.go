package supervise

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/lib/textfile"
)

// parseAssignments parses the file $NARWHAL_ENV or $NARWHAL_OUTPUT. An entry is a line name=value, or a line
// name<<DELIMITER followed by the lines of the value and a line DELIMITER. Values are literal text, and the last value
// of a name wins. Errors never quote the file, because it may contain secrets.
func parseAssignments(data []byte, checkName func(string) error) (map[string]string, error) {
	values := make(map[string]string)
	lines := textfile.Lines(data)
	for i := 0; i < len(lines); i++ {
		if strings.TrimSpace(lines[i]) == "" {
			continue
		}
		name, value, extra, err := parseAssignment(lines[i:])
		if err == nil {
			err = checkName(name)
		}
		if err == nil && (!utf8.ValidString(value) || strings.ContainsRune(value, 0)) {
			err = errors.New("the value is not UTF-8 text; encode binary data with base64")
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		values[name] = value
		i += extra
	}
	return values, nil
}

// parseAssignment parses the entry that starts in lines[0]. extra is the number of further lines that it occupies.
func parseAssignment(lines []string) (name, value string, extra int, err error) {
	name, value, single := strings.Cut(lines[0], "=")
	if single && !strings.Contains(name, "<<") {
		return name, value, 0, nil
	}
	name, delimiter, _ := strings.Cut(lines[0], "<<")
	if delimiter == "" {
		return "", "", 0, errors.New("expected name=value, or name<<DELIMITER for a value with several lines")
	}
	end := slices.Index(lines[1:], delimiter)
	if end < 0 {
		return "", "", 0, errors.New("the closing delimiter is missing; it must be alone on a line after the value")
	}
	return name, strings.Join(lines[1:1+end], "\n"), end + 1, nil
}

// checkVariableName returns an error if a shell cannot read a variable with this name.
func checkVariableName(name string) error {
	invalid := func(c rune) bool {
		return c != '_' && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9')
	}
	if name == "" || name[0] <= '9' || strings.ContainsFunc(name, invalid) {
		return errors.New("invalid variable name; use letters, digits and _, and do not start with a digit")
	}
	return nil
}
