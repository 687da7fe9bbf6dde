package fsm

import (
	"fmt"
	"slices"
)

func (tx *txn) setSignInProvider(c *SetSignInProvider) error {
	p := c.Provider
	p.Allow, p.At = nil, tx.now
	if err := p.validate(); err != nil {
		return err
	}
	old, exists := tx.SignInProvider(p.Name)
	switch {
	case exists && (old.Kind != p.Kind || old.URL != p.URL):
		return fmt.Errorf("%w: %s is the %s provider at %s, which cannot change; remove it first, or use another name",
			ErrInvalid, p.Name, old.Kind, old.URL)
	case exists:
		p.Allow = old.Allow
	case tx.signIn.providers.Len() >= maxSignInProviders:
		return fmt.Errorf("%w: the limit of %d providers is reached; remove one first", ErrInvalid, maxSignInProviders)
	}
	tx.signIn.putProvider(&p)
	tx.audit(AuditEvent{Did: AuditProviderSet, By: p.By, On: p.Name})
	if exists && old.ClientID != p.ClientID {
		tx.signIn.deleteSessions(func(_ *Session, person *Person) bool { return person.Provider == p.Name })
	}
	return nil
}

func (tx *txn) changeAllowRules(c *ChangeAllowRules) error {
	old, ok := tx.SignInProvider(c.Provider)
	if !ok {
		return fmt.Errorf("%w: there is no sign-in provider %s", ErrInvalid, c.Provider)
	}
	p := *old
	p.Allow = slices.DeleteFunc(slices.Clone(old.Allow), func(r AllowRule) bool { return slices.Contains(c.Remove, r.Key()) })
	for _, rule := range c.Add {
		p.Allow = append(slices.DeleteFunc(p.Allow, func(r AllowRule) bool { return r.Key() == rule.Key() }), rule)
	}
	if err := p.validate(); err != nil {
		return err
	}
	for _, rule := range old.Allow {
		if slices.Contains(c.Remove, rule.Key()) {
			tx.audit(AuditEvent{Did: AuditRuleRemoved, By: c.By, On: rule.describe(p.Name)})
		}
	}
	for _, rule := range c.Add {
		tx.audit(AuditEvent{Did: AuditRuleAdded, By: c.By, On: rule.describe(p.Name)})
	}
	tx.signIn.putProvider(&p)
	tx.signIn.deleteSessions(func(_ *Session, person *Person) bool {
		return person.Provider == p.Name && !p.Admits(&person.Profile)
	})
	return nil
}

func (tx *txn) removeSignInProvider(c *RemoveSignInProvider) {
	var removed bool
	if tx.signIn.providers, _, removed = tx.signIn.providers.Delete([]byte(c.Name)); removed {
		tx.signIn.deleteSessions(func(_ *Session, person *Person) bool { return person.Provider == c.Name })
		tx.audit(AuditEvent{Did: AuditProviderRemoved, By: c.By, On: c.Name})
	}
}

// moveAllowRules updates the rules that name a renamed repository.
func (tx *txn) moveAllowRules(from, to string) {
	for old := range tx.SignInProviders() {
		p := *old
		p.Allow = slices.Clone(old.Allow)
		for i, rule := range old.Allow {
			if at := slices.Index(rule.Repos, from); at >= 0 {
				p.Allow[i].Repos = slices.DeleteFunc(slices.Clone(rule.Repos), func(name string) bool { return name == from })
				p.Allow[i].Repos = slices.Insert(p.Allow[i].Repos, at, to)
				tx.signIn.putProvider(&p)
			}
		}
	}
}
