package runnerprofile

// This file adds GitHub's names for the steps' user and groups. In a job of root, they stand for root, because
// "chown runner:docker" is meant to give a file to the steps. Git would refuse a repository of another user.
//
// A job can still create these names itself. If one of its steps shows that, the name gets no alias, because the step may
// first test whether it exists. For all other programs, accountScript deletes the alias in time.

import (
	_ "embed" // for accountScript
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	passwd "github.com/moby/sys/user"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// dockerGroup is a group of User on GitHub's machine.
const dockerGroup = "docker"

// aliasPassword is the password field of an alias. Like "*", it disables the password.
const aliasPassword = "*alias"

//go:embed account.sh
var accountScript string

var (
	// accountCommand matches a call of a program that creates a user or a group. The groups are its name and arguments.
	accountCommand = lazyregexp.New(`\b(useradd|adduser|groupadd|addgroup)((?:[ \t]+(?:\\\n|[^\s;&|)]+))+)`)
	// groupOptions has the options of those programs that name an existing group.
	groupOptions = []string{"-g", "-G", "--gid", "--groups", "--ingroup"}
)

// createdNames returns the words that scripts may pass as the name of a new user, and of a new group. account.sh has the
// same rules.
func createdNames(scripts []string) (users, groups []string) {
	for _, call := range accountCommand.FindAllStringSubmatch(strings.Join(scripts, "\n"), -1) {
		words := strings.Fields(strings.NewReplacer(`"`, "", "'", "", `\`, "").Replace(call[2]))
		if len(words) == 2 && !strings.HasPrefix(words[0], "-") && !strings.HasPrefix(words[1], "-") {
			continue // "adduser USER GROUP" needs both names
		}

		for i, word := range words {
			if i > 0 && slices.Contains(groupOptions, words[i-1]) {
				continue
			}

			groups = append(groups, word) // a new user gets a group too
			if strings.Contains(call[1], "user") {
				users = append(users, word)
			}
		}
	}
	return users, groups
}

// addUserAlias makes User another name of root, unless the container has that user.
func addUserAlias(home string) error {
	if _, err := passwd.LookupUser(User); !errors.Is(err, passwd.ErrNoPasswdEntries) {
		return unlessMissing(err)
	}

	root, err := passwd.LookupUid(0) // without an entry, the alias would become the name of root
	if err != nil {
		return unlessMissing(err)
	}
	return appendLine("/etc/passwd", fmt.Sprintf("%s:%s:0:%d::%s:%s", User, aliasPassword, root.Gid, home, root.Shell))
}

// addGroupAliases adds the groups of User that the container lacks, except those of omit.
func addGroupAliases(omit []string) error {
	user, err := passwd.LookupUser(User)
	if err != nil {
		return unlessMissing(err)
	}

	for _, name := range []string{User, dockerGroup} {
		if _, errGroup := passwd.LookupGroup(name); errors.Is(errGroup, passwd.ErrNoGroupEntries) && !slices.Contains(omit, name) {
			err = errors.Join(err, appendLine("/etc/group", fmt.Sprintf("%s:%s:%d:%s", name, aliasPassword, user.Gid, User)))
		}
	}
	return err
}

// unlessMissing returns nil if err only says that the image lacks a user.
func unlessMissing(err error) error {
	if errors.Is(err, passwd.ErrNoPasswdEntries) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// wrapAccountPrograms puts accountScript before those of the image's programs that create users and groups.
func wrapAccountPrograms() (err error) {
	for _, name := range []string{"useradd", "adduser", "groupadd", "addgroup"} {
		for _, dir := range []string{"/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
			if program := filepath.Join(dir, name); exists(program) {
				script := strings.Replace(accountScript, "@PROGRAM@", program, 1)
				err = errors.Join(err, create(filepath.Join(localBin, name), script, 0o755))
				break
			}
		}
	}
	return err
}
