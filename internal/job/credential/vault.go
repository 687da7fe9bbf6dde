package credential

import (
	"errors"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

var (
	vaultSegment = lazyregexp.New(`^[\w@+=:,~-][\w@+=:,.~-]*$`)
	vaultRole    = lazyregexp.New(`^\w[\w.-]{0,127}$`)
)

// SplitVaultRef splits the location of a secret, which has the form PATH#FIELD. PATH is that of Vault's API, without
// "/v1/".
func SplitVaultRef(ref string) (path, field string, err error) {
	path, field, _ = strings.Cut(ref, "#")
	if field == "" || !strings.Contains(path, "/") {
		return "", "", errors.New("use PATH#FIELD, as in secret/data/api#password")
	}
	return path, field, CheckVaultPath(path)
}

// CheckVaultPath returns an error unless path can be appended to a URL as it is.
func CheckVaultPath(path string) error {
	for segment := range strings.SplitSeq(path, "/") {
		if !vaultSegment.MatchString(segment) {
			return errors.New("each part of the path needs letters, digits or _ - . @ + = : , ~, and cannot start with a dot")
		}
	}
	return nil
}

// CheckVaultRole returns an error if name cannot be the name of a role.
func CheckVaultRole(name string) error {
	if !vaultRole.MatchString(name) {
		return errors.New(`use up to 128 letters, digits, "_", "." and "-"`)
	}
	return nil
}
