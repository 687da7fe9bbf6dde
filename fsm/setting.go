package fsm

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Setting is one value of the replicated configuration. The state stores settings as text and knows few of their
// names; package internal/settings defines and validates them.
type Setting struct {
	Repo   string    `json:"repo,omitempty"` // a repository, a group such as "acme/**", or empty for the cluster
	Name   string    `json:"name"`
	Value  string    `json:"value,omitempty"`
	Sealed []byte    `json:"sealed,omitempty"` // replaces Value if the setting is secret; see SealedSetting
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	// AdminOf is the widest scope that By administers, or empty for the cluster. Only the settings that other admins'
	// rules depend on record it.
	AdminOf string `json:"admin_of,omitempty"`
}

// binds reports whether the setting was stored by an admin of the scope owner.
func (s *Setting) binds(owner string) bool { return !isNarrower(s.AdminOf, owner) }

// SealedSetting returns the name for which the value of a secret setting is encrypted. No secret can have that name.
func SealedSetting(name string) string { return "setting/" + name }

// Setting returns the setting that applies to a repository. It tries the repository's SecretScopes in order, so a
// repository overrides its group, and a group overrides the cluster. If repo is empty, it returns the cluster's.
func (s *State) Setting(repo, name string) (*Setting, bool) {
	for _, scope := range SecretScopes(repo) {
		if setting, ok := s.settings.Get(nameKey(scope, name)); ok {
			return setting, true
		}
	}
	return nil, false
}

// Settings yields all settings: those of the cluster, then the others by repository and name.
func (s *State) Settings() iter.Seq[*Setting] { return values(s.settings) }

// SameSettings reports whether no setting was written between two states, without comparing the settings.
func (s *State) SameSettings(other *State) bool { return s.settings.Root() == other.settings.Root() }

// SettingsOf yields the settings that are stored for exactly this scope, ordered by name.
func (s *State) SettingsOf(scope string) iter.Seq[*Setting] {
	return func(yield func(*Setting) bool) {
		it := s.settings.Root().Iterator()
		it.SeekPrefix(nameKey(scope, ""))
		for _, setting, ok := it.Next(); ok && yield(setting); _, setting, ok = it.Next() {
		}
	}
}

// ChangeSettings sets and unsets settings of one scope, either all of them or none. It is not an error to unset a
// setting that is not set.
type ChangeSettings struct {
	Repo  string         `json:"repo,omitempty"` // as in Setting
	Set   []SettingValue `json:"set,omitempty"`
	Unset []string       `json:"unset,omitempty"`
	By    string         `json:"by"`
}

// SettingValue is the new value of a setting.
type SettingValue struct {
	Name    string `json:"name"`
	Value   string `json:"value,omitempty"`
	Sealed  []byte `json:"sealed,omitempty"`
	AdminOf string `json:"admin_of,omitempty" since:"11" optional:"true"` // as in Setting
}

func (tx *txn) changeSettings(c *ChangeSettings) error {
	if tx.version < stateversion.Repos {
		return fmt.Errorf("%w: upgrade all nodes before you change settings", ErrVersionTooNew)
	}
	for _, v := range c.Set {
		if v.Name == "" || strings.ContainsRune(c.Repo+v.Name, 0) {
			return fmt.Errorf("%w: a setting requires a name", ErrInvalid)
		}
	}
	for _, name := range c.Unset {
		if _, existed := tx.settings.Delete(nameKey(c.Repo, name)); existed {
			tx.audit(AuditEvent{Did: AuditSettingUnset, By: c.By, On: name, Repo: c.Repo})
		}
	}
	for _, v := range c.Set {
		tx.putSetting(&Setting{
			Repo: c.Repo, Name: v.Name, Value: v.Value, Sealed: v.Sealed, By: c.By, At: tx.now, AdminOf: v.AdminOf,
		})
		tx.audit(AuditEvent{Did: AuditSettingSet, By: c.By, On: v.Name, Repo: c.Repo})
	}
	tx.dropFormerDefaultSchedules(c.Repo)
	return nil
}

func (tx *txn) putSetting(s *Setting) { tx.settings.Insert(nameKey(s.Repo, s.Name), s) }

// setting is State.Setting for use during Apply, where it sees the earlier commands of the entry.
func (tx *txn) setting(repo, name string) (*Setting, bool) {
	for _, scope := range SecretScopes(repo) {
		if setting, ok := tx.settings.Get(nameKey(scope, name)); ok {
			return setting, true
		}
	}
	return nil, false
}
