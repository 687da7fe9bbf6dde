// Package flags has the flag handling that several commands share: environment variables, secret files, pipeline
// inputs and logging.
package flags

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// FromEnvironment sets each flag that is not on the command line from its environment variable, such as --data-dir
// from NARWHAL_DATA_DIR. List values are separated by commas.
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

// Variable returns the name of a flag's environment variable.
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
