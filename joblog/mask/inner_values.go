package mask

import (
	"encoding/json"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// minInnerLength is the minimum length in bytes of a value in quotes or in JSON. A shorter one is probably a common word.
const minInnerLength = 7

// jsonCredential matches a member of a JSON object whose name stands for a credential. Other members are not masked by
// themselves, because jobs pass values such as a project's ID in outputs, which must not contain a secret.
var jsonCredential = lazyregexp.New(
	`(?i)(?:secret|password|passphrase|token|auth|(?:private|access|account|secret|api)[_-]?key)"\s*:\s*("(?:[^"\\]|\\.)*")`)

// innerValues returns the parts of a value that are secret without the rest. Those are the value without the spaces or
// quotes that were pasted with it, and the credentials in a JSON document.
func innerValues(value string) (list []string) {
	bare := strings.TrimSpace(value)
	if bare != strings.TrimRight(value, "\r\n") {
		list = append(list, bare)
	}

	if unquoted := strings.Trim(bare, `"'`); unquoted != bare && len(unquoted) >= minInnerLength {
		list = append(list, unquoted)
	}

	if !strings.Contains(value, `"`) { // most jobs then need not compile the pattern
		return list
	}
	for _, match := range jsonCredential.FindAllStringSubmatch(value, -1) {
		var text string
		if json.Unmarshal([]byte(match[1]), &text) == nil && len(text) >= minInnerLength {
			list = append(list, text)
		}
	}
	return list
}
