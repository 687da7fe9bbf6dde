// Package flags has what flags of several commands have in common: the environment
// variables that stand in for them, the files that secrets come from, and how the
// process logs.
package flags

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/internal/textfile"
)

// FromEnvironment sets every flag that was not given from its variable:
// --data-dir from NARWHAL_DATA_DIR. Lists are separated by commas.
func FromEnvironment(cmd *cobra.Command) error {
	var firstErr error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		value, set := os.LookupEnv(Variable(f.Name))
		if !set || f.Changed || firstErr != nil || f.Name == "help" {
			return
		}
		if err := cmd.Flags().Set(f.Name, value); err != nil {
			firstErr = exit.Misuse("%s: %w", Variable(f.Name), err)
		}
	})
	return firstErr
}

// Variable is the environment variable of a flag.
func Variable(flag string) string {
	return "NARWHAL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// ReadSecret reads a file that holds one token, secret or URL. It ignores a byte order mark and surrounding
// whitespace, and decodes UTF-16.
func ReadSecret(path string) (string, error) {
	secret, _, err := ReadSharedSecret(path)
	return secret, err
}

// ReadSharedSecret is ReadSecret for a value of which another party has a copy. That copy may include the byte order
// mark or the spaces, so it also returns the file's bytes with only the final line ends removed.
func ReadSharedSecret(path string) (secret, verbatim string, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return "", "", fmt.Errorf("read secret: %w", err)
	}
	return textfile.Token(data), strings.TrimRight(string(data), "\r\n"), nil
}
